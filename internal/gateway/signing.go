package gateway

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/relay"
)

// This file signs requests with Web Bot Auth.
//
// A signature names the crawler, so a site that refuses a signed request has refused the crawler and not its address.
// Such a request is not repeated through another exit, and its denial counts against none. request.signed carries
// that rule to each place that would otherwise change exits: afterDenial, the pause of backoff: exit, failover, and
// through Proxy-Status the client's reports. It also holds for a signature that the client has made itself.

// signAttempt signs out, which is about to be sent for r, if its site and its token ask for that. original is the
// header without the gateway's signature. Other attempts share it, so out gets a copy.
func (d *dispatcher) signAttempt(r *request, out *http.Request, original http.Header) {
	if botauth.HasSignature(original) {
		r.signed = botauth.IsSigned(original)
		return
	}
	settings := d.settings.Load() // and not r.site.Rule, which a long wait may have outdated
	if settings.Identity == nil {
		return
	}
	host := r.destination.Host
	rule := settings.Sites.For(host)
	switch {
	case !rule.Sign:
	case !r.overTLS():
		d.noteUnsigned(r, v1.UnsignedPlainHTTP)
	case !d.maySign(r, out):
		d.noteUnsigned(r, v1.UnsignedToken)
	default:
		out.Header = original.Clone()
		settings.Identity.Sign(out.Header, botauth.Request{
			Method: out.Method, Host: cmp.Or(out.Host, out.URL.Host), PathAndQuery: relay.PathAndQuery(out),
		}, rule.SignatureAgent)
		r.signed = true
		if !r.isOwn {
			d.recorder.unsigned.Kept(r.grant.Name, host)
		}
	}
}

// maySign reports whether out may speak for the operator.
func (d *dispatcher) maySign(r *request, out *http.Request) bool {
	// All tokens share a site's robots.txt, so it must not depend on who asks first. A redirect can name any URL, and
	// gets no such exception.
	if r.isOwn && relay.PathAndQuery(out) == robots.Path {
		return true
	}
	grant := admission.CurrentGrant(d.opts.Tokens, r.grant) // the token may have been edited during the wait
	return grant != nil && grant.May(access.ScopeSign)
}

func (d *dispatcher) noteUnsigned(r *request, reason v1.UnsignedReason) {
	if !r.isOwn {
		d.recorder.unsigned.Add(r.grant.Name, r.destination.Host, reason)
		r.client.Run.NoteUnsigned(r.site.Current().Name, reason)
	}
}

// afterSignedFailure returns the error of an attempt that was signed and sent, but got no response.
//
// Some sites refuse by hanging up. The death of the exit looks the same, and only a ping tells the two apart. If the
// exit is alive, r ends here, and no exit is blamed. ctx is that of the attempt, which the watchdog cancels if the exit
// has gone silent.
func (d *dispatcher) afterSignedFailure(ctx context.Context, r *request, err error) error {
	failure := *proxyerr.From(err)
	exitFailed := failure.Fault == proxyerr.FaultUpstream || errors.Is(ctx.Err(), context.Canceled)
	if exitFailed || failure.Fault == proxyerr.FaultNone {
		return err
	}
	if ctx.Err() == nil {
		err := d.dialer.Ping(ctx, r.ticket.Exit().Proxy)
		if err != nil && proxyerr.From(err).Fault == proxyerr.FaultUpstream {
			return err
		}
	}
	r.committed.Store(true)
	failure.Blameless = true
	failure.Signed = true
	return failure.WithHint("a signed request is not repeated through another exit")
}

// pausableExit returns the exit that r's site may mean when it asks for fewer requests, or "" for all of them.
func (r *request) pausableExit() string {
	if r.signed {
		return ""
	}
	return r.ticket.Exit().ExitID
}

// Signs reports whether the gateway signs a token's intercepted requests to a host.
func (g *Gateway) Signs(grant *access.Grant, host string) bool {
	return g.settings.Load().Sites.For(host).Sign && grant.May(access.ScopeSign)
}

// signingReport returns what is wrong with signatures. onlyToken is as sitestats.Query.Token.
func (g *Gateway) signingReport(onlyToken string) (report v1.Signing) {
	if fault := g.opts.Directory.Fault(); fault != nil {
		report.DirectoryError = plaintext.JoinFix(fault.Problem, fault.Fix)
		report.Unverifiable = fault.Severe
	}
	rules := g.settings.Load().Sites
	for _, lapse := range g.dispatcher.recorder.unsigned.List(onlyToken) {
		if rules.For(lapse.Host).Sign {
			report.Unsigned = append(report.Unsigned, v1.UnsignedTraffic{
				Host: lapse.Host, Token: lapse.Token, Reason: lapse.Reason, LastAt: lapse.LastAt,
			})
		}
	}
	return report
}
