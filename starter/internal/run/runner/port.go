package runner

import (
	"fmt"
	"hash/fnv"
	"net"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

// These ports are above those that Linux gives to outgoing connections.
const (
	firstUsualPort = 61000
	usualPorts     = 1<<16 - firstUsualPort
)

// listenForCommand opens the command's proxy port. That is the same in each run of a folder, unless it is taken.
//
// Scrapy saves the proxy's address in its JOBDIR with each request that it is going to retry. On another port, the
// resumed crawl would lose those pages. The token and the user name also choose the port, so that saved requests do not
// reach a run with other limits.
func listenForCommand(stateDir string, hello runlink.Hello) (*net.TCPListener, error) {
	hash := fnv.New32a()
	_, _ = fmt.Fprintf(hash, "%q %q %q", stateDir, hello.Token, hello.User)
	usual := firstUsualPort + int(hash.Sum32()%usualPorts)

	loopback := net.IPv4(127, 0, 0, 1)
	if l, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: loopback, Port: usual}); err == nil {
		return l, nil
	}
	return net.ListenTCP("tcp4", &net.TCPAddr{IP: loopback})
}
