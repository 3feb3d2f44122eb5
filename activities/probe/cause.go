package probe

import (
	"sync"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Cause classifies the outcome of one attempt. Together with the control probe it determines the
// verdict.
type Cause string

// Causes are stored in workflow history and must not be renamed.
const (
	CauseNone Cause = "" // tunnel open and TLS verified

	CauseNotListening Cause = "not_listening" // connection refused
	CauseNotReachable Cause = "not_reachable" // dial timeout, or no route
	CauseNoResponse   Cause = "no_response"   // closed without a response
	CauseTimeout      Cause = "timeout"       // connected, but no response in time

	CauseProxyTLS       Cause = "proxy_tls"        // the proxy has no TLS, or not the expected certificate
	CauseProxyTLSClosed Cause = "proxy_tls_closed" // closed or timed out during the proxy's handshake

	CauseAuthRequired Cause = "proxy_auth_required"
	CauseDenied       Cause = "proxy_denied"
	CauseBadResponse  Cause = "bad_response" // not HTTP, truncated, too long or an unexpected status

	CauseTLSMismatch Cause = "tls_mismatch"   // the certificate is not the target's
	CauseNotTLS      Cause = "target_not_tls" // the tunnel carries another protocol

	CauseTargetDNS         Cause = "target_dns"         // the proxy could not resolve the target
	CauseTargetUnreachable Cause = "target_unreachable" // the proxy could not connect to it
	CauseTunnelClosed      Cause = "tunnel_closed"      // closed or timed out during the handshake

	CauseBadRequest Cause = "bad_request" // the proxy returned 400
	CauseOurs       Cause = "ours"        // cancelled, or a local error
	CauseNoTarget   Cause = "no_target"
)

type rule struct {
	reason string // reason of the Healthy condition
	// needsControl is true if a target outage could produce this cause.
	needsControl bool
	hint         string // advice for the operator
}

var rules = sync.OnceValue(func() map[Cause]rule {
	return map[Cause]rule{
		CauseNone: {reason: v1.ReasonHealthy},

		CauseNotListening: {reason: v1.ReasonUnreachable, hint: "nothing listens on the proxy's port"},
		CauseNotReachable: {
			reason: v1.ReasonUnreachable, needsControl: true,
			hint: "port not reachable from prober: check the firewalls between them",
		},
		CauseNoResponse: {reason: v1.ReasonUnreachable, needsControl: true, hint: "the proxy closed the connection"},
		CauseTimeout:    {reason: v1.ReasonUnreachable, needsControl: true, hint: "the port is open and the proxy hangs"},

		CauseProxyTLS: {reason: v1.ReasonProxyTLSFailed, hint: "the cloud-init must serve the certificate of spec.tls"},
		CauseProxyTLSClosed: {
			reason: v1.ReasonUnreachable, needsControl: true, hint: "the proxy is stuck, or does not serve TLS",
		},

		CauseAuthRequired: {reason: v1.ReasonAuthRequired, hint: "set or correct spec.authRef or healthCheck.proxyAuthRef"},
		CauseDenied:       {reason: v1.ReasonRefused, hint: "the proxy's rules must allow the prober and the target's port"},
		CauseBadResponse:  {reason: v1.ReasonBadResponse, hint: "the listener may not be an HTTP proxy"},

		CauseTLSMismatch: {
			reason: v1.ReasonTLSIntercepted, needsControl: true, hint: "TLS is intercepted on the way to the target",
		},
		// The proxy is at fault only if the control probe shows that the target speaks TLS.
		CauseNotTLS: {reason: v1.ReasonBadResponse, needsControl: true, hint: "the tunnel does not carry TLS"},

		CauseTargetDNS: {reason: v1.ReasonNoEgress, needsControl: true, hint: "the proxy cannot resolve the target"},
		CauseTargetUnreachable: {
			reason: v1.ReasonNoEgress, needsControl: true, hint: "the proxy cannot connect to the target",
		},
		CauseTunnelClosed: {reason: v1.ReasonNoEgress, needsControl: true, hint: "the tunnel carries no data"},

		CauseBadRequest: {reason: v1.ReasonInconclusive, hint: "the proxy does not understand the probe"},
		CauseOurs:       {reason: v1.ReasonInconclusive, hint: "the error is local to the prober"},
		CauseNoTarget:   {reason: v1.ReasonNoTarget, hint: "set health.target for this provider"},
	}
})

// Excused reports whether a target outage could explain c, so that a control probe is needed.
func (c Cause) Excused() bool { return rules()[c].needsControl }

// reasonOf maps a cause to a reason of the Healthy condition.
func reasonOf(c Cause, targetUp bool) string {
	r, known := rules()[c]
	lacksControl := r.needsControl && !targetUp
	if !known || lacksControl {
		return v1.ReasonInconclusive
	}
	return r.reason
}

// Blame is the component responsible for a failed probe.
type Blame string

// Values of Blame.
const (
	BlameNobody        Blame = ""
	BlameProxy         Blame = "proxy"
	BlameConfiguration Blame = "proxy's configuration"
	BlameNetwork       Blame = "proxy or network"
	BlameEgress        Blame = "proxy's egress"
)

// BlameOf returns the component responsible for a reason of the Healthy condition.
func BlameOf(reason string) Blame {
	switch reason {
	case v1.ReasonUnreachable, v1.ReasonBadResponse:
		return BlameProxy
	case v1.ReasonAuthRequired, v1.ReasonRefused, v1.ReasonProxyTLSFailed:
		return BlameConfiguration
	case v1.ReasonTLSIntercepted:
		return BlameNetwork
	case v1.ReasonNoEgress:
		return BlameEgress
	default:
		return BlameNobody
	}
}
