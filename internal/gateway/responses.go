package gateway

import (
	"io"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
)

// proxyStatus names the exit that served a request. It adds the rule's pauseStatus, because inside a tunnel only the
// client sees those statuses, and must know to report them. The list is left out of a response that may
// be the exit's own error, so that the client does not report that.
func (r *request) proxyStatus(m *balancer.Candidate) string {
	status := proxyerr.ProxyName + "; next-hop=" + proxyerr.Quote(m.Name)
	if m.Resource != nil && m.Resource.Status.EgressIP != "" {
		status += "; exit-ip=" + proxyerr.Quote(m.Resource.Status.EgressIP)
	}
	var pauseStatus []string
	for _, code := range r.site.Rule.PauseStatus {
		pauseStatus = append(pauseStatus, strconv.Itoa(code))
	}
	if len(pauseStatus) > 0 && !r.mayBeExitsError {
		status += "; pause-status=" + proxyerr.Quote(strings.Join(pauseStatus, " "))
	}
	return status
}

// replyConnect answers a CONNECT request with the exit m, or with e if it is not nil. An intercepted
// tunnel usually has no exit.
func (r *request) replyConnect(w io.Writer, m *balancer.Candidate, e *proxyerr.Error) error {
	if e != nil {
		return e.Send(w)
	}
	status := proxyerr.ProxyName
	if m != nil {
		status = r.proxyStatus(m)
	}
	_, err := io.WriteString(w, "HTTP/1.1 200 Connection established\r\nProxy-Status: "+status+"\r\n\r\n")
	return err
}

// replySOCKS is replyConnect for SOCKS5, which cannot name the exit.
func replySOCKS(w io.Writer, e *proxyerr.Error) error {
	reply := socks5.GeneralFailure
	switch {
	case e == nil:
		reply = socks5.Succeeded
	case e.Result == proxyerr.ResultForbidden, e.Result == proxyerr.ResultLimited, e.Unreached == proxyerr.ForbiddenPort:
		reply = socks5.NotAllowed
	case e.Result == proxyerr.ResultNoUpstream:
		reply = socks5.NetworkUnreachable
	case e.IsTimeout():
		reply = socks5.TTLExpired
	case e.Result == proxyerr.ResultTargetError:
		reply = socks5.HostUnreachable
	}
	return socks5.WriteReply(w, reply)
}

// reply answers a tunnel request with its exit, or with e if that is not nil.
func (r *request) reply(w io.Writer, exit *balancer.Candidate, e *proxyerr.Error) error {
	if r.protocol == protocolSOCKS {
		return replySOCKS(w, e)
	}
	return r.replyConnect(w, exit, e)
}

// firstReplyByte returns the byte with which every reply to a tunnel request starts.
func (p protocol) firstReplyByte() byte {
	if p == protocolSOCKS {
		return socks5.Version
	}
	return 'H' // of "HTTP/1.1"
}
