package probe

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/outage"
)

// This file gathers the evidence for package outage, which decides what a failure means while the
// target is down, or if there is none.

// pingRequest is addressed to the server that receives it (RFC 9110, section 9.3.7), so a proxy
// answers without contacting another host. Most proxies reject the request, but any response shows that the
// proxy runs. The request has no Host header, because a proxy in transparent mode would connect to that host.
const pingRequest = "OPTIONS * HTTP/1.0\r\nMax-Forwards: 0\r\n\r\n"

// ping sends the proxy a request that needs neither a target nor a login.
func (p *Prober) ping(ctx context.Context, j Job) outcome {
	return p.withSession(ctx, j.Target, func(s *session) outcome {
		_, out := s.exchange(j.Proxy, "OPTIONS *", pingRequest)
		return out
	})
}

// verdictInOutage interprets a failed attempt whose target the worker cannot reach either.
func (b *batch) verdictInOutage(ctx context.Context, j Job, out outcome, control Control) Verdict {
	// A working proxy can stay silent for as long as it waits for the target.
	if out.cause == CauseTimeout || out.cause == CauseNoResponse {
		ping := b.prober.ping(ctx, j)
		if ping.cause != CauseNone {
			return b.verdictOfContact(j, ping, contactOf(ping.cause), control)
		}
		return b.verdictOfContact(j, out, outage.Responded, control)
	}
	return b.verdictOfContact(j, out, contactOf(out.cause), control)
}

// contactOf maps the cause of a failed ping, or of an attempt that needs no ping.
func contactOf(c Cause) outage.Contact {
	switch c {
	case CauseNotReachable:
		return outage.NoReply
	case CauseNotListening:
		return outage.Refused
	case CauseTimeout, CauseProxyTLSClosed:
		return outage.Hung
	case CauseTargetDNS, CauseTargetUnreachable, CauseTunnelClosed, CauseTLSMismatch, CauseNotTLS:
		return outage.Responded
	default:
		return outage.Closed
	}
}

func (b *batch) findingOf(j Job, contact outage.Contact) outage.Finding {
	evidence := outage.Evidence{Contact: contact, Proxy: distanceOf(j.Proxy.Address)}
	if contact == outage.NoReply {
		evidence.Reached = b.initialReach()
	}
	return outage.Decide(evidence)
}

func (b *batch) verdictOfContact(j Job, out outcome, contact outage.Contact, control Control) Verdict {
	v := Verdict{Reason: v1.ReasonInconclusive, Cause: out.cause, Took: out.took}
	targetText := "the target cannot be reached directly either: " + control.Text
	switch finding := b.findingOf(j, contact); {
	case finding == outage.Down:
		v.Reason = v1.ReasonUnreachable
		v.Text = join(out.text(), "the target is down too, which does not explain this")
	case finding == outage.Responding:
		v.Responding = true
		if out.isOwnFault {
			targetText = ""
		}
		v.Text = join("the proxy responds, but cannot be verified", out.summary(), targetText)
	case contact == outage.NoReply:
		v.Text = join(out.summary(), nothingReplies, targetText)
	default:
		v.Text = join(out.summary(), targetText)
	}
	return v
}

// verdictOfPing judges a proxy that has no target. A response is all that can be asked of it, and so counts as a pass.
func (b *batch) verdictOfPing(j Job, out outcome) Verdict {
	v := Verdict{Reason: v1.ReasonNoTarget, Cause: out.cause, Took: out.took}
	contact := contactOf(out.cause)
	switch {
	case out.cause == CauseNone:
		v.Responding = true
		v.Text = "the proxy responds; to check that it carries traffic, set health.target"
	case out.cause == CauseOurs, out.cause == CauseProxyTLS:
		return verdictOf(out, Control{})
	case b.findingOf(j, contact) == outage.Down:
		v.Reason = v1.ReasonUnreachable
		v.Text = out.text()
	case contact == outage.NoReply && j.Before == HealthHealthy: // it must not go on claiming that it responds
		v.Reason = v1.ReasonInconclusive
		v.Text = join(out.summary(), nothingReplies)
	default:
		v.Text = join(out.summary(), "without health.target, that does not show whether the proxy works")
	}
	return v
}

const nothingReplies = "nothing else replies, so the fault may be in the worker's network"

// reach connects to the jobs' targets and to the other addresses, and returns the distance of the farthest
// that replied. It sends no data.
func (p *Prober) reach(ctx context.Context, jobs []Job) outage.Distance {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	addresses := p.otherAddresses(ctx, jobs)
	distances := make([]outage.Distance, len(addresses))
	var group sync.WaitGroup
	for i, address := range addresses {
		group.Go(func() {
			distances[i] = p.replyDistance(ctx, address)
			if distances[i] == outage.Public {
				cancel() // nothing is farther
			}
		})
	}
	group.Wait()
	return slices.Max(append(distances, outage.Nowhere))
}

// otherAddresses returns the distinct addresses that reach connects to.
func (p *Prober) otherAddresses(ctx context.Context, jobs []Job) []string {
	var addresses []string
	if p.OtherAddresses != nil {
		listCtx, cancel := context.WithTimeout(ctx, p.limits().Dial)
		defer cancel()
		addresses = append(addresses, p.OtherAddresses(listCtx)...)
	}
	for _, j := range jobs {
		for _, target := range []Target{j.Target, j.Fallback} {
			if !target.IsZero() {
				addresses = append(addresses, target.Address())
			}
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// replyDistance returns the distance of address if it accepts or refuses a connection, and otherwise
// Nowhere. A name has the distance of the address that it resolved to.
func (p *Prober) replyDistance(ctx context.Context, address string) outage.Distance {
	conn, err := p.dial(ctx, address)
	var remote net.Addr
	switch {
	case err == nil:
		remote = conn.RemoteAddr()
		_ = conn.Close()
	case dialCause(err) != CauseNotListening:
		return outage.Nowhere
	default:
		if refusal, ok := errors.AsType[*net.OpError](err); ok {
			remote = refusal.Addr
		}
	}
	if remote == nil {
		return outage.Nowhere
	}
	return distanceOf(remote.String())
}

// distanceOf returns Nowhere unless address is an IP address with a port.
func distanceOf(address string) outage.Distance {
	parsed, _ := netip.ParseAddrPort(address)
	return outage.DistanceOf(parsed.Addr())
}
