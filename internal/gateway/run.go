package gateway

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
)

// This file serves the ports of "egressfleet run". Their clients need no login, and are like any other from then on.

// countingPollInterval is how often EndRun looks whether the run's last requests have been counted.
const countingPollInterval = 5 * time.Millisecond

var errRunDoesNotIntercept = errors.New("user name: " + username.InterceptWord +
	` contradicts "egressfleet run --no-intercept"; remove one of them`)

// acceptedRun is a call of AcceptRun.
type acceptedRun struct {
	socket net.Listener
	port   *runport.Port
	done   chan struct{} // closed when socket accepts no more
}

// AcceptRun serves the connections of l as those of a run, until ctx is done or the gateway stops accepting clients. It
// closes l. The connections stay open until EndRun.
func (g *Gateway) AcceptRun(ctx context.Context, l net.Listener, port *runport.Port) {
	run := acceptedRun{socket: l, port: port, done: make(chan struct{})}
	select {
	case g.newRuns <- run:
		defer func() { <-run.done }()
	case <-ctx.Done():
	case <-g.leaving:
	}
	select {
	case <-ctx.Done():
	case <-g.leaving:
	}
	_ = l.Close()
}

// acceptRuns is the part of AcceptRun that Run waits for.
func (g *Gateway) acceptRuns(base context.Context, clients *clientconn.Listener) {
	var accepting sync.WaitGroup
	defer accepting.Wait()
	for {
		select {
		case <-g.leaving:
			return
		case run := <-g.newRuns:
			accepting.Go(func() {
				defer close(run.done)
				_ = g.server.Serve(base, clients.OfRun(run.socket, run.port)) // it fails once AcceptRun has closed the socket
			})
		}
	}
}

// EndRun cuts the connections of a run whose AcceptRun has returned. It returns once all of their traffic is counted,
// or ctx is done.
func (g *Gateway) EndRun(ctx context.Context, port *runport.Port) {
	clients := g.clients.Load()
	if clients == nil {
		return
	}
	clients.CloseRun(port)
	// A request that had just been read may be admitted after one round, so each round cancels again.
	for port.UnderWay.Load() > 0 {
		g.admission.CancelRun(port)
		if err := sleep.For(ctx, countingPollInterval); err != nil {
			return
		}
	}
}

// GrantOfRun returns the grant of a run's token as it is now, or what is wrong with the token.
func (g *Gateway) GrantOfRun(port *runport.Port) (*access.Grant, error) {
	return g.dispatcher.auth.grantOfRun(port)
}

func (a *authenticator) grantOfRun(port *runport.Port) (*access.Grant, error) {
	if port.Token == "" {
		return a.runGrant, nil
	}
	grant, err := runport.FindToken(a.opts.Tokens, port.Token)
	if err != nil {
		return nil, proxyerr.Forbidden("http_request_denied", err.Error())
	}
	return grant, nil
}

// ofRun is fromLogin for the port of a run. A client that wants other exits or a sticky id can send a user name, which
// then replaces that of the run. Its password means nothing.
func (a *authenticator) ofRun(port *runport.Port, user string) (id identity, err error) {
	id.grant, err = a.grantOfRun(port)
	if err != nil {
		return id, err
	}
	id.name, err = a.parseName(user, id.grant, true)
	if err == nil && id.name == (username.Name{}) {
		id.name, err = a.parseName(port.User, id.grant, true)
	}
	intercepts := port.Issuer != nil
	if err == nil && id.name.Intercept && !intercepts {
		err = errRunDoesNotIntercept
	}
	if err != nil {
		return id, proxyerr.BadRequest(err.Error())
	}
	id.staysOnExit = !id.name.Intercept
	id.name.Intercept = intercepts
	return id, nil
}
