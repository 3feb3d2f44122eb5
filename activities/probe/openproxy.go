package probe

import (
	"context"
	"fmt"
	"net/textproto"
	"strings"
	"sync"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// smtpPort is checked because open proxies are commonly abused for spam.
const smtpPort = 25

// Openness is the value of a proxy's OpenProxy condition.
type Openness struct {
	Status v1.ConditionStatus `json:"status"`
	Reason string             `json:"reason,omitempty"`
	Text   string             `json:"text"`
}

// NoSecondProber returns the condition of a proxy that has not been checked from outside.
func NoSecondProber() Openness {
	c := v1.NoSecondProber()
	return Openness{Status: c.Status, Reason: c.Reason, Text: c.Message}
}

// access is a proxy's reaction to an unauthorised CONNECT.
type access string

const (
	accessGranted     access = "granted" // the proxy opened the tunnel, or tried to
	accessDenied      access = "denied"
	accessUnreachable access = "absent" // the proxy could not be reached
	accessUnclear     access = "unclear"
)

// OpenProxies requests two tunnels of each job's proxy without credentials, both of which the proxy should refuse: one
// to the target and one to port 25. The second also uses the target's host, so that no third-party mail server is
// contacted. Call it from an address that the proxies should reject.
//
// It runs the jobs concurrently and returns the results in order. Each distinct target gets one control probe.
// Jobs unfinished when ctx is done are Unknown.
func (p *Prober) OpenProxies(ctx context.Context, jobs []Job) []Openness {
	direct, slots := p.startControls(ctx, jobs), make(chan struct{}, p.concurrency())
	results := make([]Openness, len(jobs))
	var group sync.WaitGroup
	for i, j := range jobs {
		group.Go(func() {
			slots <- struct{}{} // cannot block for long, because every step has a timeout
			defer func() { <-slots }()
			results[i] = p.openness(ctx, j.Target, j.Proxy, direct[j.Target])
		})
	}
	group.Wait()
	return results
}

// openness does one job. It calls direct only if it needs the control probe.
func (p *Prober) openness(ctx context.Context, target Target, proxy Proxy, direct func() Control) Openness {
	if target.IsZero() {
		return Openness{Status: v1.ConditionUnknown, Reason: v1.ReasonNoTarget, Text: "no target is configured"}
	}
	anonymous := proxy
	anonymous.Credentials = Credentials{}
	mail := target
	mail.Port = smtpPort
	web, webText := p.tryConnect(ctx, target, anonymous)
	smtp, smtpText := p.tryConnect(ctx, mail, anonymous)
	control := Control{}
	if web == accessUnreachable || smtp == accessUnreachable {
		control = direct()
	}
	status, reason := opennessStatus(web, smtp, control.Reached)
	return Openness{Status: status, Reason: reason, Text: fmt.Sprintf("%s: %s; %s: %s", web, webText, smtp, smtpText)}
}

// tryConnect requests a tunnel and sends nothing through it.
func (p *Prober) tryConnect(ctx context.Context, target Target, proxy Proxy) (access, string) {
	var resp response
	out := p.withSession(ctx, target, func(s *session) (out outcome) {
		resp, out = s.openTunnel(proxy)
		return out
	})
	return accessOf(out.cause, resp), join("CONNECT "+target.Address(), out.summary())
}

func accessOf(c Cause, resp response) access {
	switch c {
	case CauseNone:
		return accessGranted
	case CauseTargetDNS, CauseTargetUnreachable:
		if dialledUpstream(resp.status, resp.header) {
			return accessGranted
		}
		return accessUnclear
	case CauseAuthRequired, CauseDenied:
		return accessDenied
	case CauseNotListening, CauseNotReachable, CauseNoResponse:
		return accessUnreachable
	default:
		return accessUnclear
	}
}

// dialledUpstream reports whether an error shows that the proxy accepted the request and tried
// to connect. A bare 500 or 503 could also come from a broken proxy.
func dialledUpstream(status int, header textproto.MIMEHeader) bool {
	page := header.Get(squidErrorHeader)
	for _, prefix := range []string{"ERR_CONNECT_FAIL", "ERR_DNS_FAIL", "ERR_CANNOT_FORWARD"} {
		if strings.HasPrefix(page, prefix) {
			return true
		}
	}
	return status == 502 || status == 504 || isTinyproxy(header)
}

// opennessStatus combines both results. An unreachable proxy counts as closed only if the
// control probe shows that the prober's network works.
func opennessStatus(web, smtp access, targetUp bool) (v1.ConditionStatus, string) {
	closed := func(a access) bool {
		blocked := a == accessUnreachable && targetUp
		return a == accessDenied || blocked
	}
	switch {
	case web == accessGranted || smtp == accessGranted:
		return v1.ConditionTrue, v1.ReasonOpenProxy
	case closed(web) && closed(smtp):
		return v1.ConditionFalse, v1.ReasonClosed
	default:
		return v1.ConditionUnknown, v1.ReasonInconclusive
	}
}
