package dev

import (
	"context"
	"io"
	"os"
	"strings"
	"text/template"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/apply"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

// banner holds the values printed once the fleet is ready.
type banner struct {
	API, Metrics, Temporal, UI string // host:port
	Gateway                    string // URL
	GatewayFlags               string // for curl
	Direct                     string // ip:port of a sample that needs no login, if any
	Dir                        string
	Proxies                    []string // ip:port of each sample
	Pools                      []string // gateway URL of each Pool
	Starter                    string   // command line that connects to this fleet
	CurlFlags                  string
	Ephemeral                  bool // instances and state are removed on exit
}

const bannerTemplate = `
Gateway      {{.Gateway}}  (HTTP and SOCKS5)
Page         http://{{.API}}/
API          http://{{.API}}/v1/namespaces/default/proxies
Discovery    http://{{.API}}/v1/discovery  (?format=txt: one proxy per line)
Metrics      http://{{.Metrics}}/metrics
Web UI       http://{{.UI}}/namespaces/default/workflows
Temporal     {{.Temporal}}
State        {{.Dir}}
Logs         {{.Dir}}/log/worker.log
             {{.Dir}}/log/temporal.log

{{if .Proxies}}Proxies      {{range $i, $p := .Proxies}}{{if $i}}, {{end}}http://{{$p}}{{end}}
{{end}}{{range .Pools}}Pool         {{.}}
{{end}}
Call the API through the gateway, which takes the next proxy each time:
  curl{{.CurlFlags}}{{.GatewayFlags}} -x {{.Gateway}} http://{{.API}}/healthz
Fetch an HTTPS site (uses CONNECT):
  curl{{.CurlFlags}}{{.GatewayFlags}} -x {{.Gateway}} https://example.com/
{{if .Pools}}Use only the members of a pool:
  curl{{.CurlFlags}}{{.GatewayFlags}} -x {{index .Pools 0}} http://{{.API}}/healthz
{{end}}{{with .Direct}}Use one proxy directly:
  curl{{$.CurlFlags}} -x http://{{.}} http://{{$.API}}/healthz
{{end}}
List them:
  {{.Starter}} get
{{if .Pools}}  {{.Starter}} get pools
{{end}}
{{if .Ephemeral}}Stop:        Ctrl-C; instances and state are removed
{{else}}Stop:        Ctrl-C; instances and state are kept for the next run
Clean up:    "egressfleet dev clean" removes them
{{end}}
` + apply.ReadyLine + "\n"

func (p banner) text() (string, error) {
	var b strings.Builder
	t, err := template.New("page").Parse(bannerTemplate)
	if err != nil {
		return "", err
	}
	err = t.Execute(&b, p)
	return b.String(), err
}

func (r *runner) printBanner(ctx context.Context) error {
	s := r.settings
	p := banner{
		API: s.API.Address(), Metrics: s.Metrics.Address(), Temporal: s.Temporal.Address(), UI: s.UI.Address(),
		Dir: s.dir, Starter: s.starterCommand(), CurlFlags: settings.NoProxyFlags(os.Getenv),
		Ephemeral: s.ephemeral(), Gateway: s.Gateway.URL(), GatewayFlags: s.Gateway.CurlFlags(),
	}

	samples, pools := manifest.Split(r.applied)
	for _, sample := range samples {
		object, err := apply.Read(ctx, r.temporal, manifest.Entry{Proxy: &sample})
		if err != nil {
			return err
		}
		if object.Proxy == nil { // just deleted
			continue
		}
		current := *object.Proxy
		p.Proxies = append(p.Proxies, summary.Address(current))
		if p.Direct == "" && current.LoginRef() == nil && !current.ServesTLS() {
			p.Direct = summary.Address(current)
		}
	}
	for _, pool := range pools {
		p.Pools = append(p.Pools, s.Gateway.PoolURL(pool.Metadata, "x")) // any password is accepted
	}

	text, err := p.text()
	if err != nil {
		return err
	}
	_, err = io.WriteString(r.out, text)
	return err
}

// starterCommand returns the command line that connects to this run's Temporal server.
func (s Settings) starterCommand() string {
	if s.Temporal.Number == env.DefaultTemporalPort {
		return shellquote.Name
	}
	return shellquote.Join(shellquote.Name, "--temporal-address", s.Temporal.Address())
}
