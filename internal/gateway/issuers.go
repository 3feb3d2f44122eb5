package gateway

import (
	"context"
	"io"
	"net/http"
	"net/url"

	"github.com/egressfleet/egressfleet/internal/gateway/sitecert"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// completeChain fetches the certificates that the site of req has omitted, through the exit of its latest attempt.
func (p *prober) completeChain(req *http.Request, chain *sitecert.IncompleteChain) {
	// The request's own context would pass the issuer's interim responses on to the client.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer context.AfterFunc(req.Context(), cancel)()
	//nolint:contextcheck // see above
	chain.Complete(ctx, p.settings.limits().AttemptTimeout, func(ctx context.Context, u *url.URL) ([]byte, string) {
		return p.fetchIssuer(ctx, req, u)
	})
}

// fetchIssuer requests u for the client of req. The destination filter, the token's sites and the site rules of u's
// host apply. That host's robots.txt does not, because checking a certificate is no crawl.
func (p *prober) fetchIssuer(ctx context.Context, req *http.Request, u *url.URL) (content []byte, location string) {
	to, err := target.Parse(u.Host, httpPort)
	if err != nil || !p.opts.AllowPrivateTargets.Allows(to) {
		return nil, ""
	}
	r := requestOf(req)
	if !r.grant.AllowsSite(to.Host) {
		return nil, ""
	}
	_, _, _ = p.fetch(ctx, ownRequest{
		site:  p.admission.Site(to.Host, to.Site()),
		exit:  r.ticket.Exit(),
		route: upstream.Route{Token: r.grant.Name, Target: to},
		page:  ownPage(http.MethodGet, to, u.RequestURI(), p.settings.Load().ownUserAgent(req.UserAgent())),
		read: func(resp *http.Response) {
			if resp.StatusCode == http.StatusOK {
				content, _ = io.ReadAll(io.LimitReader(resp.Body, sitecert.MaxFileSize))
			} else {
				location = resp.Header.Get("Location")
			}
		},
	})
	return content, location
}
