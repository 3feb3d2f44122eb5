package standalone

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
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
	Command                    string   // the CLI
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
List them:   {{.Starter}} get
{{if .Pools}}             {{.Starter}} get pools
{{end}}{{if .Ephemeral}}Stop:        Ctrl-C; instances and state are removed
{{else}}Stop:        Ctrl-C; instances and state are kept for the next run
Clean up:    {{.Command}} dev clean
{{end}}
` + readyLine + "\n"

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
		API: s.api.address(), Metrics: s.metrics.address(), Temporal: s.temporal.address(), UI: s.ui.address(),
		Dir: s.dir, Command: s.command, Starter: s.starterCommand(), CurlFlags: curlFlags(os.Getenv),
		Ephemeral: s.ephemeral(), Gateway: s.gateway.url(), GatewayFlags: s.gateway.curlFlags(),
	}
	samples, pools := manifest.Split(r.applied)
	for _, sample := range samples {
		current, err := r.api().proxy(ctx, sample.Metadata.Namespace, sample.Metadata.Name)
		if err != nil {
			return err
		}
		p.Proxies = append(p.Proxies, summary.Address(current))
		if p.Direct == "" && current.LoginRef() == nil && !current.ServesTLS() {
			p.Direct = summary.Address(current)
		}
	}
	for _, pool := range pools {
		p.Pools = append(p.Pools, s.gateway.poolURL(pool.Metadata, "x")) // any password is accepted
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
	if s.temporal.port == env.DefaultTemporalPort {
		return s.command
	}
	return s.command + " --temporal-address " + s.temporal.address()
}

// curlFlags returns the flags that stop curl from bypassing the proxy when NO_PROXY is set.
func curlFlags(getenv func(string) string) string {
	if getenv("no_proxy")+getenv("NO_PROXY") == "" {
		return ""
	}
	return " --noproxy ''"
}

// banner returns the addresses of the fleet. It never contains the token.
func (r *folderRunner) banner() string {
	s := r.settings
	const password = "$(cat " + folder.TokenFile + ")"
	url := s.gateway.loginURL("any", password)
	if _, pools := manifest.Split(r.entries); len(pools) > 0 {
		url = s.gateway.poolURL(pools[0].Metadata, password)
	}
	return fmt.Sprintf(`
Gateway   %s  (HTTP and SOCKS5; the password is a token)
Page      %s/  (log in with a token)
Token     %s
Web UI    http://%s/
Logs      %s

In another terminal, in this folder:
  curl%s -x "%s" https://example.com/
  %[8]s status    # shows whether it works, and what is wrong
  %[8]s token create crawler --scope gateway    # gives a crawler a token that can only use the gateway

`, s.gateway.url(), localURL(r.folder.API.Listen, r.folder.API.TLS), tokenPlace(s.command), s.ui.address(),
		r.state.Path(statedir.LogDir), curlFlags(os.Getenv)+s.gateway.curlFlags(), url, s.command)
}

// tokenPlace says where the token of the folder in the working directory is. The file is optional.
func tokenPlace(command string) string {
	path, err := filepath.Abs(folder.TokenFile)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		return fmt.Sprintf(`not in the file %s; "%s token create NAME --scope write" makes one`, folder.TokenFile, command)
	}
	return "in the file " + path
}
