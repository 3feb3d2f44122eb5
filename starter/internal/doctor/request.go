package doctor

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/echo"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/providers/shared/traits"
	"github.com/egressfleet/egressfleet/starter/internal/env"
)

// defaultProvisioning limits the wait for Running if the spec has no deadlines.provisioning.
const defaultProvisioning = 10 * time.Minute

func (t *tester) waitUntilRunning(ctx context.Context) providers.Finding {
	limit := t.use.spec.Deadlines.Provisioning.Or(defaultProvisioning)
	deadline := time.Now().Add(limit)
	for attempt := 0; ; attempt++ {
		if err := t.get(ctx); err != nil {
			return t.failure(err)
		}
		state := t.redactor.redact(strings.TrimSuffix(string(t.instance.State)+": "+t.instance.Reason, ": "))
		switch {
		case t.instance.State == providers.StateRunning:
			return diagnosis.Pass("", "running at "+t.instance.IP)
		case t.instance.State != providers.StateProvisioning:
			return failed("", "the instance is "+state, "check the image, the machine type and the backend's console")
		case time.Now().After(deadline):
			return failed("", fmt.Sprintf("after %s the instance is still %s", limit, state),
				"check the backend's console, or raise spec.deadlines.provisioning")
		}
		t.opts.Progress(t.test.Provider + ": waiting for the instance to start: " + state)
		_ = sleep.For(ctx, t.delay(attempt))
	}
}

// request waits for the proxy, which is installed after the instance has started.
func (t *tester) request(ctx context.Context) providers.Finding {
	limit := t.use.spec.Deadlines.FirstHealthy.Or(v1.DefaultFirstHealthy)
	deadline := time.Now().Add(limit)
	return t.withTarget(ctx, func(target probe.Target) providers.Finding {
		refusals := 0
		for attempt := 0; ; attempt++ {
			verdict := new(probe.Prober).Probe(ctx, target, t.proxy())
			text := t.redactor.redact(verdict.Text)
			// Waiting does not change a proxy's answer, except while its service restarts with our configuration.
			if probe.BlameOf(verdict.Reason) == probe.BlameConfiguration {
				refusals++
			}
			switch {
			case ctx.Err() != nil:
				return interrupted()
			case verdict.Passed():
				return diagnosis.Pass("", strings.TrimSuffix("reached "+target.Address()+" from "+verdict.EgressIP, " from "))
			case time.Now().After(deadline), refusals >= maxRefusals:
				fix := fixForVerdict(verdict)
				if !t.opts.Keep {
					fix += "; with --keep, the instance stays so that you can read its log"
				}
				return failed("", text, fix)
			}
			t.opts.Progress(fmt.Sprintf("%s: waiting up to %s for the proxy: %s", t.test.Provider, limit, verdict.Cause))
			_ = sleep.For(ctx, t.delay(attempt))
		}
	})
}

// maxRefusals takes about a minute.
const maxRefusals = 15

func fixForVerdict(v probe.Verdict) string {
	switch {
	case v.Cause == probe.CauseNotReachable:
		return "make sourceRanges and any firewall of your own admit this machine on spec.port; " +
			"through a VPN, the proxy may see another address than health.target does"
	case probe.BlameOf(v.Reason) == probe.BlameConfiguration:
		return "give the cloud-init the login of spec.authRef and the certificate of spec.tls"
	case probe.BlameOf(v.Reason) == probe.BlameProxy:
		return "check that the cloud-init suits the image and listens on spec.port, or raise spec.deadlines.firstHealthy"
	}
	return "check that this machine and the instance can both reach health.target, which must serve TLS"
}

func (t *tester) requestWithoutLogin(ctx context.Context) providers.Finding {
	if t.use.credentials.IsZero() {
		return warning("", "not tested, because the spec has no login", "set spec.authRef")
	}
	anonymous := t.proxy()
	anonymous.Credentials = probe.Credentials{}
	return t.withTarget(ctx, func(target probe.Target) providers.Finding {
		verdict := new(probe.Prober).Probe(ctx, target, anonymous)
		text := t.redactor.redact(verdict.Text)
		switch {
		case ctx.Err() != nil:
			return interrupted()
		case verdict.Cause == probe.CauseAuthRequired, verdict.Cause == probe.CauseDenied:
			return diagnosis.Pass("", "refused")
		case verdict.Passed():
			return failed("", "the proxy serves anyone who can reach it", "make the cloud-init require the login")
		}
		// A broken connection does not show that the proxy would refuse.
		return failed("", "neither served nor refused: "+text, "try again, and make the proxy respond with status 407")
	})
}

func (t *tester) proxy() probe.Proxy {
	return probe.Proxy{
		Address: net.JoinHostPort(t.instance.IP, strconv.Itoa(t.use.spec.Port)), Credentials: t.use.credentials,
		TLS: t.use.spec.TLS != nil, Certificate: t.use.certificate.SHA256,
	}
}

// withTarget calls run with the target that the worker would probe: for local proxies an echo
// server, unless the spec names another.
func (t *tester) withTarget(ctx context.Context, run func(probe.Target) providers.Finding) providers.Finding {
	own := t.use.spec.HealthCheck.Target
	if !traits.Of(t.test.Type).OnThisMachine || own != "" {
		target, err := probe.ParseTarget(cmp.Or(own, t.config.Health.Target))
		if err != nil {
			return failed("", err.Error(), "correct spec.healthCheck.target")
		}
		target.Roots = t.opts.roots
		return run(target)
	}
	server, err := echo.New()
	if err != nil {
		return t.failure(err)
	}
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(env.Loopback)})
	if err != nil {
		return t.failure(err)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	go func() { _ = server.Serve(ctx, l, slog.New(slog.DiscardHandler)) }() // the probe shows a failure
	address, _ := l.Addr().(*net.TCPAddr)
	return run(probe.Target{Host: env.Loopback, Port: address.Port, Roots: server.Roots()})
}
