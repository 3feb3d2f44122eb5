package probe_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/echo"
)

// captured is a recorded response to CONNECT, with the server's next action and the expected
// cause.
type captured struct {
	Number  int    `json:"number"`
	Name    string `json:"name"`
	File    string `json:"file"`
	Request string `json:"request"`
	After   string `json:"after"`
	Target  string `json:"target"`
	Tunnel  bool   `json:"tunnel"`
	Reason  string `json:"reason"` // empty if healthy
}

func readJSON[T any](t *testing.T, file string) (value T) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", file))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &value))
	return value
}

// wantReasons maps a cause to its reason when the target is up and when it is down.
var wantReasons = map[string][2]string{
	"":                    {"Healthy", "Healthy"},
	"proxy_auth_required": {"AuthRequired", "AuthRequired"},
	"proxy_denied":        {"Refused", "Refused"},
	"bad_response":        {"BadResponse", "BadResponse"},
	"no_response":         {"Unreachable", "Inconclusive"},
	"timeout":             {"Unreachable", "Inconclusive"},
	"tls_mismatch":        {"TLSIntercepted", "Inconclusive"},
	"target_dns":          {"NoEgress", "Inconclusive"},
	"target_unreachable":  {"NoEgress", "Inconclusive"},
	"tunnel_closed":       {"NoEgress", "Inconclusive"},
	"target_not_tls":      {"BadResponse", "Inconclusive"},
	"bad_request":         {"Inconclusive", "Inconclusive"},
}

func TestProbe_ClassifiesCapturedResponses(t *testing.T) {
	t.Parallel()
	cases := readJSON[[]captured](t, "answers.json")
	require.Equal(t, 30, len(cases)) //nolint:testifylint // Len prints them all
	for _, c := range cases {
		t.Run(fmt.Sprintf("Case%d %s", c.Number, c.Name), func(t *testing.T) {
			t.Parallel()
			for n, direct := range []bool{true, false} {
				got := c.probe(t, direct)
				require.Equal(t, wantReasons[c.Reason][n], got.Reason, "target up: %t; %s", direct, got.Text)
				require.Equal(t, c.Reason, string(got.Cause), got.Text)
				require.NotEmpty(t, got.Text)
				require.Less(t, len(got.Text), 500, "text must omit bodies and long headers")
				require.NotContains(t, got.Text, "filler")
				if c.Reason == "" {
					require.Equal(t, "127.0.0.1", got.EgressIP)
				}
			}
		})
	}
}

// probe replays the case to a prober. direct selects whether the control probe succeeds.
func (c captured) probe(t *testing.T, direct bool) probe.Verdict {
	t.Helper()
	sent, err := os.ReadFile(filepath.Join("testdata", "connect", c.File))
	require.NoError(t, err)
	tgt := newTarget(t)
	requested, err := probe.ParseTarget(hostOf(t, c.Request))
	require.NoError(t, err)
	tgt.Host, tgt.Port = requested.Host, requested.Port
	upstream := tgt.address
	if c.Target == "tls-wrong-cert" {
		untrusted, err := echo.New("target.example")
		require.NoError(t, err)
		upstream = serveEcho(t, untrusted).address
	}
	requests := make(chan string, 1)
	proxy := serve(t, func(conn net.Conn) {
		requests <- readRequest(conn)
		c.replay(conn, sent, upstream)
	})
	p := probe.Prober{Limits: longLimits(), Dial: tgt.dialer("")}
	if c.After == "silent" {
		p.Limits = shortLimits()
	}
	if direct {
		p.Dial = tgt.dialer(tgt.address)
	}
	if c.Number == 255 { // captured with user u and password p
		proxy.Credentials, err = probe.ParseCredentials("u:p")
		require.NoError(t, err)
	}
	v := p.Probe(t.Context(), tgt.Target, proxy)
	if request := <-requests; c.Name != "squid-400-tls-to-plain-port" {
		require.Equal(t, c.Request, request, "request differs from the capture")
	}
	return v
}

// replay sends the captured response and performs the action in c.After.
func (c captured) replay(conn net.Conn, sent []byte, upstream string) {
	_, _ = conn.Write(sent)
	switch c.After {
	case "tunnel":
		if c.Target == "plain banner" {
			hang(conn)
			return
		}
		splice(conn, upstream)
	case "keep-open", "silent":
		hang(conn)
	case "close", "close-after-headers":
		// Drain the connection, or a TCP reset could discard the response.
		_ = conn.(*net.TCPConn).CloseWrite()
		_ = conn.SetReadDeadline(time.Now().Add(longWait))
		_, _ = io.Copy(io.Discard, conn)
	default:
		panic("unknown action: " + c.After)
	}
}

func hostOf(t *testing.T, request string) string {
	t.Helper()
	var host string
	if _, err := fmt.Sscanf(request, "CONNECT %s HTTP/1.1", &host); err != nil {
		return "target.example:443" // the captured request is not a CONNECT
	}
	return host
}

// sequence is a series of probe results and the expected health after each.
type sequence struct {
	Number int            `json:"number"`
	Name   string         `json:"name"`
	Fall   int            `json:"fall"`
	Rise   int            `json:"rise"`
	Start  string         `json:"start"`
	Probes []string       `json:"probes"`
	States []probe.Health `json:"states"`
}

func TestJudge_MatchesCapturedSequences(t *testing.T) {
	t.Parallel()
	cases := readJSON[[]sequence](t, "sequences.json")
	require.Len(t, cases, 4)
	for _, c := range cases {
		t.Run(fmt.Sprintf("Case%d %s", c.Number, c.Name), func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.States, c.replay())
		})
	}
}

// replay feeds the probes to Judge and returns the health after each.
func (c sequence) replay() (states []probe.Health) {
	health := probe.Health(c.Start)
	if c.Start == "unknown" {
		health = probe.HealthUnknown
	}
	var attempts []probe.Verdict
	for _, p := range c.Probes {
		attempts = append(attempts, map[string]probe.Verdict{"ok": passed, "fail": failed}[p])
		result, again := probe.Judge(health, attempts, probe.Thresholds{Fall: c.Fall, Rise: c.Rise})
		if health = result.Health; !again {
			attempts = nil
		}
		states = append(states, health)
	}
	return states
}
