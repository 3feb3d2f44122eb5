package pacing

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// backendTimeout is how long nginx waits for a backend before it answers 504.
const backendTimeout = 10 * time.Second

// The zones count by the site's address. A limit for each client's address would reward `run` for having several exits.
const nginxConfig = `
daemon off;
master_process off;
pid %[1]s/nginx.pid;
events { worker_connections 1024; }
http {
	log_format visits '$msec $request_time $server_addr $remote_addr $status $uri';
	access_log %[1]s/access.log visits;
	ssl_certificate %[1]s/sites.crt;
	ssl_certificate_key %[1]s/sites.key;
	limit_req_zone $server_addr zone=limited:1m rate=20r/m;
	limit_req_zone $server_addr zone=crowded:1m rate=1r/s;
	proxy_read_timeout %[2]dms;
	%[3]s
}
`

const nginxServer = `
	server {
		listen %s ssl;
		location = /robots.txt { access_log off; return 404; }
		location / { proxy_pass %s; %s }
	}`

var nginxLimits = map[siteKind]string{
	limited: "limit_req zone=limited burst=3 nodelay; limit_req_status 429;",
	crowded: "limit_req zone=crowded burst=3 nodelay; limit_req_status 503;",
}

func (l *lab) startNginx(ctx context.Context) error {
	executable, err := program.LookPath("nginx")
	if err != nil {
		return err
	}
	var servers, lastAddress string
	for _, s := range l.sites {
		lastAddress = strings.TrimPrefix(s.url, "https://")
		servers += fmt.Sprintf(nginxServer, lastAddress, s.backend.Plain.URL, nginxLimits[s.kind])
	}
	config := fmt.Appendf(nil, nginxConfig, l.dir, backendTimeout.Milliseconds(), servers)
	if err := os.WriteFile(l.file("nginx.conf"), config, 0o600); err != nil {
		return err
	}

	nginx := program.New(l.dir, "nginx", executable, "-e", "stderr", "-c", l.file("nginx.conf"))
	if err := nginx.Start(); err != nil {
		return err
	}
	l.nginx = nginx.Process
	return nginx.WaitUntil(ctx, program.StartTimeout, program.Listening(lastAddress))
}

// loggedRequest is a line of nginx's access log.
type loggedRequest struct {
	arrived        time.Time
	wait           time.Duration
	clientIP, path string
	status         int
}

// parseAccessLog returns the requests by the IP address of their site.
func parseAccessLog(text string) (map[string][]loggedRequest, error) {
	requests := map[string][]loggedRequest{}
	for line := range strings.Lines(text) {
		var r loggedRequest
		var endSeconds, waitSeconds float64
		var siteIP string
		if _, err := fmt.Sscan(line, &endSeconds, &waitSeconds, &siteIP, &r.clientIP, &r.status, &r.path); err != nil {
			return nil, fmt.Errorf("nginx's access log: %q: %w", line, err)
		}
		r.wait = time.Duration(waitSeconds * float64(time.Second))
		r.arrived = time.UnixMilli(int64(endSeconds * 1000)).Add(-r.wait)
		requests[siteIP] = append(requests[siteIP], r)
	}
	return requests, nil
}
