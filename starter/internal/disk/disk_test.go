package disk

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestShortage(t *testing.T) {
	for name, c := range map[string]struct {
		stat syscall.Statfs_t
		root bool
		want string
	}{
		"enough":            {syscall.Statfs_t{Blocks: 9000, Bavail: 2048, Files: 99, Ffree: 16}, false, ""},
		"nearly full":       {syscall.Statfs_t{Blocks: 9000, Bavail: 2047}, false, "8188 KiB free"},
		"only the reserve":  {syscall.Statfs_t{Blocks: 9000, Bfree: 4000}, false, "0 KiB free"},
		"reserve, for root": {syscall.Statfs_t{Blocks: 9000, Bfree: 4000}, true, ""},
		"no inodes":         {syscall.Statfs_t{Blocks: 9000, Bavail: 4000, Files: 99}, false, "0 inodes free"},
		"counts nothing":    {syscall.Statfs_t{}, false, ""},
	} {
		c.stat.Bsize = 4096
		assert.Equal(t, c.want, shortage(c.stat, c.root), name)
	}
}
