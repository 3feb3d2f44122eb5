package upstream

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

// This file finds out whether a proxy has denied a request because of its port.
//
// Squid sends the same 403 for a forbidden port, a forbidden host and a client that it does not serve. So the proxy is
// asked for a host that does not exist, first on the request's port and then on the usual one. Only if it denies the
// first and not the second is the port the cause. No site sees either request.

const (
	// portTestHost has no address (RFC 6761, section 6.4).
	portTestHost = "port-test.invalid"

	usualTunnelPort = 443
	usualPlainPort  = 80

	// portVerdictAge is how long the result of a test is used.
	portVerdictAge = time.Minute
	// maxPortVerdicts bounds the results that are kept for one proxy.
	maxPortVerdicts = 32
)

// portUse is a port and the way in which it is reached. Proxies have separate rules for the two ways.
type portUse struct {
	port  uint16
	plain bool // by a request that the proxy reads, rather than by a tunnel
}

func (p portUse) usual() portUse {
	if p.plain {
		return portUse{port: usualPlainPort, plain: true}
	}
	return portUse{port: usualTunnelPort}
}

// String returns a text such as "tunnels to port 9443".
func (p portUse) String() string {
	if p.plain {
		return fmt.Sprint("plain HTTP to port ", p.port)
	}
	return fmt.Sprint("tunnels to port ", p.port)
}

type portVerdict struct {
	isForbidden bool
	at          time.Time
}

// portVerdicts holds the results of one proxy's tests. Its zero value is empty.
type portVerdicts struct {
	tests singleflight.Group

	mu     sync.Mutex
	latest *lru.Cache[portUse, portVerdict] // nil until the first result, because a list can have 100,000 proxies
}

func (v *portVerdicts) get(use portUse) (isForbidden, isKnown bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.latest == nil {
		return false, false
	}
	verdict, ok := v.latest.Get(use)
	if !ok || time.Since(verdict.at) >= portVerdictAge {
		return false, false
	}
	return verdict.isForbidden, true
}

func (v *portVerdicts) set(use portUse, isForbidden bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.latest == nil {
		v.latest = lru.New[portUse, portVerdict](maxPortVerdicts)
	}
	v.latest.Add(use, portVerdict{isForbidden: isForbidden, at: time.Now()})
}

// ForbidsPort reports whether u has lately been found to forbid a port, for plain HTTP or else for tunnels.
func (u *Proxy) ForbidsPort(port uint16, plain bool) bool {
	isForbidden, _ := u.ports.get(u.portUse(port, plain))
	return isForbidden
}

func (u *Proxy) portUse(port uint16, plain bool) portUse {
	return portUse{port: port, plain: plain && u.Scheme != schemeSOCKS} // which carries plain HTTP in a tunnel too
}

// explainDenial returns the failure for a forbidden port, if that is why u has failed an attempt with err. Otherwise
// it returns err.
func (d *Dialer) explainDenial(ctx context.Context, u *Proxy, l basicauth.Login, use portUse, err error) error {
	if use == use.usual() || !isDenial(err) {
		return err
	}
	if _, isKnown := u.ports.get(use); !isKnown {
		done := u.ports.tests.DoChan(use.String(), func() (any, error) {
			u.ports.set(use, d.testPort(context.WithoutCancel(ctx), u, l, use))
			return use, nil
		})
		select {
		case <-done:
		case <-ctx.Done():
			return err
		}
	}
	if isForbidden, _ := u.ports.get(use); !isForbidden {
		return err
	}

	// Up to release 0.10.0, init wrote two lists, and a folder keeps its cloud-init.
	olderSetting := "tunnel_ports"
	if use.plain {
		olderSetting = "plain_ports"
	}
	e := proxyerr.AttemptError(proxyerr.FaultTarget, "http_request_denied", fmt.Sprintf(
		"the exit's proxy forbids %s; allow that port in the proxy's configuration (web_ports in the cloud-init that "+
			"init writes, or %s in an older one), or take the site out of the crawl", use, olderSetting))
	e.Received = proxyerr.From(err).Received
	e.Unreached = proxyerr.ForbiddenPort
	e.Blameless = true
	return e
}

// isDenial reports whether err says that a proxy's rules do not allow a request. A vendor's marked page is not
// FaultTarget, and keeps the reason that it gives.
func isDenial(err error) bool {
	if e, ok := errors.AsType[*proxyerr.Error](err); ok {
		return e.Fault == proxyerr.FaultTarget && e.Received == http.StatusForbidden
	}
	reply, ok := errors.AsType[socks5.Reply](err)
	return ok && reply == socks5.NotAllowed
}

// testPort reports whether u denies a request that it accepts for the usual port.
func (d *Dialer) testPort(ctx context.Context, u *Proxy, l basicauth.Login, use portUse) (isForbidden bool) {
	if err := d.requestTestHost(ctx, u, l, use); !isDenial(err) {
		return false
	}
	err := d.requestTestHost(ctx, u, l, use.usual())
	if err == nil {
		return true
	}
	// The proxy has failed to resolve the name, or is still trying to.
	failure := proxyerr.From(err)
	return failure.Fault == proxyerr.FaultTarget && !failure.IsRefusal() && !isDenial(err)
}

// requestTestHost returns u's answer to a request for portTestHost. It waits only briefly, because a proxy denies at
// once, but may wait half a minute for its resolver.
func (d *Dialer) requestTestHost(ctx context.Context, u *Proxy, l basicauth.Login, use portUse) error {
	ctx, cancel := context.WithTimeout(ctx, d.timeout()/4)
	defer cancel()
	hostport := target.Target{Host: portTestHost, Port: use.port}.String()
	if !use.plain {
		return d.TestTunnel(ctx, u, l, hostport)
	}

	conn, err := d.dial(ctx, u, "")
	if err != nil {
		return err
	}
	defer conn.Close()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	if _, err := io.WriteString(conn, requestHead(http.MethodHead, "http://"+hostport+"/", hostport, l)); err != nil {
		return err
	}
	reader := bufio.NewReader(io.LimitReader(conn, maxConnectResponse))
	resp, err := http.ReadResponse(reader, &http.Request{Method: http.MethodHead})
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode < http.StatusMultipleChoices {
		return nil
	}
	return refusalError(resp.StatusCode)
}
