package crawler

import (
	"os/exec"
	"testing"
)

// Curl returns the heads of the responses, and discards their bodies.
func Curl(t *testing.T, proxy string, args ...string) (string, error) {
	t.Helper()
	args = append([]string{"--silent", "--show-error", "--insecure", "--dump-header", "-", "--proxy", proxy}, args...)
	args = append(args, "--output", "/dev/null")
	cmd := exec.CommandContext(t.Context(), "curl", args...) //nolint:gosec // arguments come from the test
	cmd.Env = []string{}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// Way is one of the ways in which a request can pass through a gateway.
type Way struct {
	Scheme, User string
	Secure       bool
	Version      string // a flag of curl
}

// Ways has every Way, by name.
var Ways = map[string]Way{
	"plain HTTP":           {"http", "any", false, "--http1.1"},
	"CONNECT":              {"http", "any", true, "--http1.1"},
	"SOCKS5":               {"socks5h", "any", true, "--http2"},
	"intercepted HTTP/1.1": {"http", "tls-intercept", true, "--http1.1"},
	"intercepted HTTP/2":   {"http", "tls-intercept", true, "--http2"},
}
