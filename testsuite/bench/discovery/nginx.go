package discovery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

// conf is Debian's default, with unlimited keep-alive and no access log to match the API.
const conf = `daemon off;
pid %[1]s/nginx.pid;
worker_processes auto;
events { worker_connections 768; }
http {
  access_log off;
  sendfile on;
  tcp_nopush on;
  types_hash_max_size 2048;
  keepalive_requests 1000000000;
  default_type application/octet-stream;
  client_body_temp_path %[1]s; proxy_temp_path %[1]s; fastcgi_temp_path %[1]s;
  uwsgi_temp_path %[1]s; scgi_temp_path %[1]s;
  server {
    listen 127.0.0.1:%[2]d;
    root %[1]s/files;
    location /json { default_type application/json; }
    location /txt { default_type "text/plain; charset=utf-8"; }
  }
}
`

// nginx is the baseline: it serves files of the same bytes.
type nginx struct {
	address string
	dir     string
	process *program.Process
}

// newNginx starts a private nginx that serves files. It does not touch the system's instance.
func newNginx(ctx context.Context, files map[string][]byte) (n *nginx, err error) {
	path, err := program.LookPath("nginx")
	if err != nil {
		return nil, err
	}
	port, err := ports.Take()
	if err != nil {
		return nil, err
	}
	n = &nginx{address: fmt.Sprintf("127.0.0.1:%d", port)}
	if n.dir, err = os.MkdirTemp("", "bench-nginx-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.close())
		}
	}()
	if err := n.write(port, files); err != nil {
		return n, err
	}
	args := []string{"-p", n.dir, "-c", filepath.Join(n.dir, "conf"), "-e", "stderr"}
	cmd := exec.Command(path, args...) //nolint:gosec // stopped by close
	if n.process, err = program.Start("nginx", cmd, new(output.Log)); err != nil {
		return n, err
	}
	return n, n.process.WaitUntil(ctx, program.StartTimeout, program.Listening(n.address))
}

// write creates the configuration and files, readable by nginx's unprivileged workers.
func (n *nginx) write(port int, files map[string][]byte) error {
	const folder, file = 0o755, 0o644
	errs := []error{
		os.Chmod(n.dir, folder),
		os.Mkdir(filepath.Join(n.dir, "files"), folder),
		os.WriteFile(filepath.Join(n.dir, "conf"), fmt.Appendf(nil, conf, n.dir, port), file),
	}
	for name, content := range files {
		errs = append(errs, os.WriteFile(filepath.Join(n.dir, "files", name), content, file))
	}
	return errors.Join(errs...)
}

// cpuTime returns the total CPU time of the nginx workers.
func (n *nginx) cpuTime() (sum time.Duration, err error) {
	master := strconv.Itoa(n.process.PID())
	workers, err := os.ReadFile(filepath.Join("/proc", master, "task", master, "children")) //nolint:gosec // a /proc path
	if err != nil {
		return 0, err
	}
	for worker := range strings.FieldsSeq(string(workers)) {
		pid, err := strconv.Atoi(worker)
		if err != nil {
			return 0, err
		}
		u, err := usage.Of(pid)
		if err != nil {
			return 0, err
		}
		sum += u.CPU()
	}
	return sum, nil
}

func (n *nginx) close() error {
	_ = n.process.Terminate(os.Interrupt, program.StopTimeout)
	return os.RemoveAll(n.dir)
}
