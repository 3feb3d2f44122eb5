package gateway

import (
	"context"
	"errors"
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
  server a 127.0.0.1:%[3]d
  server b 127.0.0.1:%[4]d
`

const spliceOptions = "  option splice-request\n  option splice-response\n"

func haproxy(options string) subject {
	return baseline("haproxy", func(b *testbed) string {
		const spare = 1000 // connections that are still closing; HAProxy also sizes its pipe pool by maxconn
		return fmt.Sprintf(haproxyConfig, b.round.size+spare, b.address, b.upstreams[0], b.upstreams[1]) + options
	}, "-db")
}

const squidConfig = `http_port %s
cache_peer 127.0.0.1 parent %d 0 name=a round-robin no-query no-digest no-netdb-exchange login=user:password
cache_peer 127.0.0.1 parent %d 0 name=b round-robin no-query no-digest no-netdb-exchange login=user:password
hosts_file %s/hosts
never_direct allow all
http_access allow all
cache deny all
access_log none
cache_log /dev/null
pid_filename none
netdb_filename none
pinger_enable off
coredump_dir /
shutdown_lifetime 0 seconds
visible_hostname localhost
`

func squid() subject {
	// The service name keeps its shared memory apart from that of the system's Squid.
	return baseline("squid", func(b *testbed) string {
		return fmt.Sprintf(squidConfig, b.address, b.upstreams[0], b.upstreams[1], b.dir)
	}, "-N", "-d", "0", "-n", "egressfleetbench")
}

// baseline runs a private instance of an installed proxy as a single process.
func baseline(name string, config func(*testbed) string, args ...string) subject {
	return subject{name: name, start: func(ctx context.Context, b *testbed) error {
		path, err := program.LookPath(name)
		if err != nil {
			return err
		}
		port, err := ports.Take()
		if err != nil {
			return err
		}
		b.address = loopback(port)
		const dirMode, fileMode = 0o755, 0o644 // Squid drops its privileges
		file := filepath.Join(b.dir, name+".conf")
		if err := errors.Join(
			os.Chmod(b.dir, dirMode),
			os.WriteFile(file, []byte(config(b)), fileMode),
			os.WriteFile(filepath.Join(b.dir, "hosts"), []byte("127.0.0.1 localhost "+siteName+"\n"), fileMode),
		); err != nil {
			return err
		}
		p := program.New(b.dir, name, append([]string{path, "-f", file}, args...)...)
		if err := b.serve(ctx, p, b.address); err != nil {
			return err
		}
		b.pid = p.PID()
		return nil
	}}
}
