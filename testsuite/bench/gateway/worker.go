package gateway

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
)

// egressfleetWithRules has limits that every tunnel passes through and none reaches.
func egressfleetWithRules() subject {
	const rule = `{match: "*", robots: ignore, banStatus: [403], retryBanned: true, rate: 1000000, concurrency: 10000}`
	return egressfleet(unencrypted, "--gateway-sites", "["+rule+"]")
}

// noSpares is the flag that turns spare connections off.
const noSpares = "--gateway-spare-connections=false"

// egressfleetIntercepting intercepts the sites that the stub plays.
func egressfleetIntercepting() subject {
	return subject{name: "egressfleet", stub: httpsSites, start: func(ctx context.Context, b *testbed) error {
		return intercepting(unencrypted, b.certificateFile()).start(ctx, b)
	}}
}

// intercepting is egressfleet with a CA of its own. It verifies sites with siteCAFile.
func intercepting(stub encryption, siteCAFile string, flags ...string) subject {
	return subject{name: "egressfleet", stub: stub, start: func(ctx context.Context, b *testbed) error {
		files, err := b.createCA()
		if err != nil {
			return err
		}
		interception := []string{
			"--gateway-intercept-site-ca", siteCAFile,
			"--gateway-intercept-certificate", files.Certificate,
			"--gateway-intercept-key", files.Key,
		}
		return egressfleet(stub, append(interception, flags...)...).start(ctx, b)
	}}
}

// egressfleet is the worker binary with the stub's ports as its list of upstreams.
func egressfleet(stub encryption, flags ...string) subject {
	name, scheme := "egressfleet", "http"
	if stub != unencrypted {
		name, scheme = name+" with "+string(stub)+" TLS handshakes", "https"
	}
	return subject{name: name, stub: stub, start: func(ctx context.Context, b *testbed) error {
		var list []byte
		for _, port := range b.upstreams {
			list = fmt.Appendf(list, "%s://user:password@%s\n", scheme, loopback(port))
		}
		file := filepath.Join(b.dir, "upstreams.txt")
		if err := os.WriteFile(file, list, 0o600); err != nil {
			return err
		}
		// The list stands in for a fleet's own proxies, which get spares by default. A later flag can turn them off.
		asFleet := []string{"--gateway-upstreams-file", file, "--gateway-spare-connections"}
		g, err := workerproc.NewGateway(b.dir, append(asFleet, flags...)...)
		if err != nil {
			return err
		}
		g.Env = append(g.Env, "SSL_CERT_FILE="+b.certificateFile())
		profile := strings.TrimSuffix("worker-"+b.round.name+"-"+string(stub), "-")
		stop, err := withProfile(ctx, g.Program, profile)
		if err != nil {
			return err
		}
		if b.isRun {
			if err := b.supervise(g.Program); err != nil {
				return err
			}
		}
		if err := g.Launch(ctx); err != nil {
			return err
		}
		b.cleanups = append(b.cleanups, stop, func() error { return checkUpstreams(ctx, g, len(b.upstreams)) })
		b.gateway = g
		b.address, b.pid = g.Address, g.PID()
		if err := b.checkLoginRequired(ctx); err != nil {
			return err
		}
		b.token = g.Token
		return nil
	}}
}

// checkLoginRequired must run before the testbed has its token.
func (b *testbed) checkLoginRequired(ctx context.Context) error {
	conn, err := dialTunnel(ctx, b, make([]byte, pageBytes))
	if err == nil {
		return errors.Join(errors.New("the gateway accepted a client without a token"), conn.Close())
	}
	if errors.Is(err, errRefused) {
		return nil
	}
	return err
}

// checkUpstreams rejects a measurement with a shorter list than intended, or with failures that
// the gateway hid from its clients.
func checkUpstreams(ctx context.Context, g *workerproc.Gateway, listed int) error {
	values, err := g.Metrics(ctx, `egressfleet_gateway_upstreams{state="ready"}`, "egressfleet_gateway_failovers_total")
	if err != nil {
		return err
	}
	if ready, failovers := int(values[0]), int(values[1]); ready != listed || failovers != 0 {
		return fmt.Errorf("got %d ready upstreams and %d failovers, want %d and 0", ready, failovers, listed)
	}
	return nil
}
