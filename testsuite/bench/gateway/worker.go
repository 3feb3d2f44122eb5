package gateway

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/egressfleet/egressfleet/testsuite/bench/workerproc"
)

// egressfleet is the worker binary with a list of upstreams. They differ by login, as the entries
// of a proxy vendor do, so that the stub needs no listener for each.
func egressfleet(upstreams int) subject { return egressfleetWith(upstreams, unencrypted) }

// egressfleetWithRules has limits that every tunnel passes through and none reaches.
func egressfleetWithRules() subject {
	s := egressfleetWith(stubPorts, unencrypted,
		"--gateway-sites", `[{match: "*", banStatus: [403], retryBanned: true, rate: 1000000, concurrency: 10000}]`)
	s.name += " and site rules"
	return s
}

func egressfleetIntercepting() subject {
	return subject{name: "egressfleet", stub: httpsSites, start: func(ctx context.Context, b *testbed) error {
		files, err := b.createCA()
		if err != nil {
			return err
		}
		return egressfleetWith(stubPorts, unencrypted, "--gateway-intercept-site-ca", b.certificateFile(),
			"--gateway-intercept-certificate", files.Certificate, "--gateway-intercept-key", files.Key).start(ctx, b)
	}}
}

func egressfleetWith(upstreams int, stub encryption, flags ...string) subject {
	name, scheme := fmt.Sprintf("egressfleet with %d upstreams", upstreams), "http"
	if stub != unencrypted {
		name, scheme = name+" and "+string(stub)+" TLS handshakes", "https"
	}
	return subject{name: name, stub: stub, start: func(ctx context.Context, b *testbed) error {
		var list []byte
		for n := range upstreams {
			list = fmt.Appendf(list, "%s://user%d:password@%s\n", scheme, n, loopback(b.upstreams[n%stubPorts]))
		}
		file := filepath.Join(b.dir, "upstreams.txt")
		if err := os.WriteFile(file, list, 0o600); err != nil {
			return err
		}
		g, err := workerproc.NewGateway(b.dir, append([]string{"--gateway-upstreams-file", file}, flags...)...)
		if err != nil {
			return err
		}
		g.Env = append(g.Env, "SSL_CERT_FILE="+b.certificateFile())
		stop, err := withProfile(ctx, g.Program, fmt.Sprintf("worker-%s-%d%s", b.round.name, upstreams, stub))
		if err != nil {
			return err
		}
		if err := g.Launch(ctx); err != nil {
			return err
		}
		b.cleanups = append(b.cleanups, stop, func() error { return checkUpstreams(ctx, g, upstreams) })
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
	conn, err := dialTunnel(ctx, b, anyExit, make([]byte, pageBytes))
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
func checkUpstreams(ctx context.Context, g *workerproc.Gateway, want int) error {
	values, err := g.Metrics(ctx, `egressfleet_gateway_upstreams{state="ready"}`, "egressfleet_gateway_failovers_total")
	if err != nil {
		return err
	}
	if ready, failovers := int(values[0]), int(values[1]); ready != want || failovers != 0 {
		return fmt.Errorf("got %d ready upstreams and %d failovers, want %d and 0", ready, failovers, want)
	}
	return nil
}
