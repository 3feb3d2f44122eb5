package digitalocean

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
)

// scopeProbe is a request that needs a scope, and cannot change anything. Each write has a value that the
// API rejects, or names a resource that no team has: IDs count up across all of DigitalOcean.
type scopeProbe struct{ scope, method, path, body string }

func (p *Provider) scopeProbes() []scopeProbe {
	const (
		noFirewall  = "v2/firewalls/00000000-0000-4000-8000-000000000000"
		badFirewall = `{"name": "egressfleet-doctor", "inbound_rules": [{"protocol": "tcp", "ports": "none", "sources": {}}]}`
	)
	probes := []scopeProbe{
		{
			"droplet:create or image:read", http.MethodPost, "v2/droplets",
			`{"name": "egressfleet-doctor", "size": "none", "image": "none"}`,
		},
		{"tag:read", http.MethodGet, "v2/tags", ""},
		{"tag:create", http.MethodPost, "v2/tags", "{}"},
		{"tag:delete", http.MethodDelete, "v2/tags/" + tagPrefix + "doctor", ""},
		{"actions:read", http.MethodGet, "v2/actions", ""},
		{"firewall:read", http.MethodGet, "v2/firewalls", ""},
		{"ssh_key:read", http.MethodGet, "v2/account/keys", ""},
		{"droplet:delete", http.MethodDelete, "v2/droplets/1", ""},
	}

	if p.SourceRanges() != nil {
		probes = append(probes,
			scopeProbe{"firewall:create", http.MethodPost, "v2/firewalls", badFirewall},
			scopeProbe{"firewall:update", http.MethodPut, noFirewall, badFirewall},
			scopeProbe{"firewall:delete", http.MethodDelete, noFirewall, ""})
	}
	if len(p.settings.SSHKeys) == 0 {
		probes = append(probes,
			scopeProbe{"ssh_key:create", http.MethodPost, "v2/account/keys", `{"name": "egressfleet", "public_key": "none"}`},
			scopeProbe{"ssh_key:delete", http.MethodDelete, "v2/account/keys/1", ""})
	}
	return probes
}

// diagnoseScopes sends the probes, because no request reports a token's scopes. The reference does not
// promise that the scope is checked first, so the message claims no more than the responses show.
func (p *Provider) diagnoseScopes(ctx context.Context) providers.Finding {
	const subject = "permissions"
	var missing []string
	for _, probe := range p.scopeProbes() {
		switch err := p.sendProbe(ctx, probe); {
		case statusOf(err) == http.StatusForbidden, statusOf(err) == http.StatusUnauthorized:
			missing = append(missing, probe.scope)
		case err != nil && (statusOf(err) == 0 || statusOf(err) >= http.StatusInternalServerError):
			return unchecked(subject, err)
		}
	}
	if len(missing) > 0 {
		return diagnosis.New(subject, providers.FindingFailed, "the token lacks "+strings.Join(missing, ", "), fixToken)
	}
	return diagnosis.Pass(subject, "DigitalOcean refused no request for a missing scope")
}

func (p *Provider) sendProbe(ctx context.Context, probe scopeProbe) error {
	request, err := p.client.NewRequest(ctx, probe.method, probe.path, nil)
	if probe.body != "" {
		request, err = p.client.NewRequest(ctx, probe.method, probe.path, json.RawMessage(probe.body))
	}
	if err == nil {
		_, err = p.client.Do(ctx, request, nil)
	}
	return err
}
