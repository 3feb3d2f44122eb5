package gateway

import (
	"context"
	"net/http"

	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

var errLoginExpired = proxyerr.Forbidden("http_request_denied", "the login that opened this tunnel is no longer valid")

// openIntercepted accepts a tunnel without contacting an upstream. r ends once the tunnel is known to
// carry HTTP, while the client's connection keeps its slot.
func (g *Gateway) openIntercepted(ctx context.Context, r *request, hostport string, reply replyFunc) {
	err := g.admitClient(ctx, r, hostport)
	if err == nil {
		err = g.interceptor.Check(r.target)
	}
	if err != nil {
		g.refuseTunnel(ctx, r, err, reply)
		return
	}
	r.interception.Target = r.target
	accept := func() error { return reply(r.client, nil, nil) }
	g.interceptor.Open(ctx, r.interception, accept, func(failure *proxyerr.Error) {
		g.record(r, failure)
		g.finish(ctx, r)
	})
}

// admitIntercepted is the admitFunc for a request inside an intercepted tunnel.
func (g *Gateway) admitIntercepted(ctx context.Context, r *request, req *http.Request) error {
	r.interception = intercept.FromContext(ctx)
	if err := g.authenticate(r, r.interception.Login); err != nil {
		return errLoginExpired // a 407 has no meaning inside a tunnel
	}
	hostport, err := r.interception.Resolve(req)
	if err != nil {
		return err
	}
	return g.admit(ctx, r, hostport)
}
