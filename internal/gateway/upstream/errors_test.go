package upstream

import (
	"context"
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

func TestDialError_WithoutANetworkIsTheUpstreamsFault(t *testing.T) {
	for cause, want := range map[error]string{
		syscall.ENETUNREACH:              "no route",
		syscall.ENETDOWN:                 "no route",
		syscall.EHOSTUNREACH:             "no route",
		syscall.EADDRNOTAVAIL:            "no source address",
		syscall.EPERM:                    "cannot connect",
		syscall.ETIMEDOUT:                "does not respond",
		context.DeadlineExceeded:         "does not respond",
		&net.DNSError{IsNotFound: true}:  "DNS",
		&net.DNSError{IsTemporary: true}: "DNS",
		&net.DNSError{IsTimeout: true}:   "DNS",
	} {
		failure := dialError(&net.OpError{Op: "dial", Err: cause})
		assert.Equal(t, proxyerr.FaultUpstream, failure.Fault, cause)
		assert.Contains(t, failure.Phrase(), want)
	}
}
