// Package probe tests a proxy the way a client uses it: it connects, sends CONNECT, verifies the
// target's TLS certificate and sends one request. A control probe, which bypasses the proxy,
// distinguishes proxy failures from target outages.
package probe

import (
	"context"
	"net"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/localhost"
)

// Limits holds the timeouts for each step of an attempt and for the whole attempt.
type Limits struct {
	Dial      time.Duration // TCP to the proxy
	Answer    time.Duration // CONNECT request and response headers
	Handshake time.Duration // TLS through the tunnel
	Request   time.Duration // GET request and response
	Total     time.Duration
}

// DefaultLimits returns limits under which three attempts and two pauses take at most 40 s.
func DefaultLimits() Limits {
	return Limits{
		Dial: 3 * time.Second, Answer: 5 * time.Second, Handshake: 4 * time.Second,
		Request: 3 * time.Second, Total: 10 * time.Second,
	}
}

// Prober probes proxies. The zero value uses the defaults.
type Prober struct {
	Limits     Limits     // defaults to DefaultLimits
	Thresholds Thresholds // defaults to DefaultThresholds
	// Concurrency limits the concurrent attempts in a batch. It defaults to 200.
	Concurrency int
	// Dial defaults to a net.Dialer, which ignores HTTP_PROXY.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// OtherAddresses, if set, returns more addresses whose reply shows that the prober's own network works.
	// A batch asks for them only if neither a proxy nor its target can be reached. They make its
	// result independent of which other proxies it happens to hold.
	OtherAddresses func(ctx context.Context) []string
	// TargetFailed, if set, is called when the control probe of a target fails. Calls may be concurrent.
	TargetFailed func(Target)
}

// Verdict is the result of one probe. It is serialised: add fields, but never rename them.
type Verdict struct {
	Reason string `json:"reason"` // reason of the Healthy condition
	Cause  Cause  `json:"cause,omitempty"`
	// Text is one line with the status, error, duration and advice. It never contains
	// credentials or a response body.
	Text string `json:"text"`
	// EgressIP is the client address that the target reported, if any.
	EgressIP string        `json:"egressIP,omitempty"`
	Took     time.Duration `json:"took"`
	// Responding qualifies Inconclusive and NoTarget: no target is up, and the proxy itself responds.
	Responding bool `json:"responding,omitempty"`
}

// Passed reports whether the probe succeeded. A proxy that has no target passes if it responds.
func (v Verdict) Passed() bool {
	if v.Reason == v1.ReasonNoTarget {
		return v.Responding
	}
	return v.Reason == v1.ReasonHealthy
}

// Failed reports whether the proxy failed. An inconclusive verdict neither passes nor fails.
func (v Verdict) Failed() bool { return BlameOf(v.Reason) != BlameNobody }

// Control is the result of probing the target without a proxy.
type Control struct {
	Reached bool   `json:"reached"` // connected and verified TLS
	Text    string `json:"text"`
}

// Probe probes a proxy once, and adds a control probe if the target could have caused a failure.
// Each of the two takes at most Limits.Total. Unlike Batch, it leaves such a failure inconclusive
// whenever the target is down.
func (p *Prober) Probe(ctx context.Context, target Target, proxy Proxy) Verdict {
	out := p.attempt(ctx, target, proxy)
	var control Control
	if out.cause.Excused() {
		control = p.Control(ctx, target)
	}
	return verdictOf(out, control)
}

func verdictOf(out outcome, control Control) Verdict {
	v := Verdict{Reason: reasonOf(out.cause, control.Reached), Cause: out.cause, Took: out.took, Text: out.text()}
	if out.egress.IsValid() {
		v.EgressIP = out.egress.String()
	}
	switch {
	case !out.cause.Excused(), out.isOwnFault:
	case control.Reached:
		v.Text = join(v.Text, "the target is reachable directly")
	default:
		v.Text = join(v.Text, "the target cannot be reached directly either: "+control.Text)
	}
	return v
}

// Control probes the target without a proxy.
func (p *Prober) Control(ctx context.Context, target Target) Control {
	if target.IsZero() {
		return Control{Text: "no target"}
	}
	out := p.direct(ctx, target)
	failed := out.cause != CauseNone && out.cause != CauseOurs
	if failed && p.TargetFailed != nil {
		p.TargetFailed(target)
	}
	control := Control{Reached: out.cause == CauseNone, Text: out.summary()}
	if failed && !out.isOwnFault && localhost.HasProxyFor(target.Address()) {
		control.Text = join(control.Text, localhost.ErrNeedsDirect.Error())
	}
	return control
}

// Connect returns nil if address accepts a TCP connection.
func (p *Prober) Connect(ctx context.Context, address string) error {
	conn, err := p.dial(ctx, address)
	if err == nil {
		_ = conn.Close()
	}
	return err
}

func (p *Prober) limits() Limits {
	if p.Limits == (Limits{}) {
		return DefaultLimits()
	}
	return p.Limits
}

func (p *Prober) dial(ctx context.Context, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, p.limits().Dial)
	defer cancel()
	if p.Dial != nil {
		return p.Dial(ctx, "tcp", address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}
