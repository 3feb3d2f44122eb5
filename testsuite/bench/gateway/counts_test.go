package gateway

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCountCalls_OmitsThoseThatDependOnTiming(t *testing.T) {
	t.Parallel()
	const trace = `71 read(9<socket:[5]>, ""..., 4096) = 90
71 read(9<socket:[5]>, 0xc000, 4096) = -1 EAGAIN (Resource temporarily unavailable)
72 epoll_pwait(4<anon_inode:[eventpoll]>, [], 128, 0, NULL, 0) = 0
71 write(5<anon_inode:[eventfd]>, ""..., 8) = 8
71 connect(8<socket:[6]>, {sa_family=AF_INET}, 16) = -1 EINPROGRESS (Operation now in progress)
71 epoll_ctl(4<anon_inode:[eventpoll]>, EPOLL_CTL_DEL, 8<socket:[6]>, 0xc000) = 0
`
	require.Equal(t, 3, countCalls(trace))
}
