package gateway

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// haproxyConfig passes the client's CONNECT on without parsing it.
const haproxyConfig = `global
  maxconn %[1]d
listen gateway
  mode tcp
  bind %[2]s
  timeout connect 10s
  timeout client 5m
  timeout server 5m
  balance roundrobin
%[5]s
  server a 127.0.0.1:%[3]d
  server b 127.0.0.1:%[4]d
`

// tlsOptions verify the certificate and its name. HAProxy resumes a session whenever it has a ticket.
const tlsOptions = "  default-server ssl verify required ca-file %s verifyhost %s"

const spliceOptions = "  option splice-request\n  option splice-response\n"

// haproxy runs a private instance of the installed HAProxy.
func haproxy(stub encryption, options string) subject {
	const name = "haproxy"
	return subject{name: name, stub: stub, start: func(ctx context.Context, b *testbed) error {
		path, err := program.LookPath(name)
		if err != nil {
			return err
		}
		port, err := ports.Take()
		if err != nil {
			return err
		}
		b.address = loopback(port)
		const spare = 1000 // connections that are still closing; HAProxy also sizes its pipe pool by maxconn
		serverOptions := ""
		if stub.toUpstream() {
			serverOptions = fmt.Sprintf(tlsOptions, b.certificateFile(), exitName)
		}
		config := fmt.Sprintf(haproxyConfig,
			b.round.size+spare, b.address, b.upstreams[0], b.upstreams[1], serverOptions) + options
		file := filepath.Join(b.dir, name+".conf")
		if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
			return err
		}
		p := program.New(b.dir, name, path, "-f", file, "-db")
		if err := b.serve(ctx, p, b.address); err != nil {
			return err
		}
		b.pid = p.PID()
		return nil
	}}
}
