package doctor_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestCreate_KeepsAnInstanceWithoutAProxyUntilTheNextDoctor(t *testing.T) {
	onEachBackend(t, func(t *testing.T, providerType string) {
		f := newFixture(t, providerType)
		f.options.Keep = true
		f.change(changed{request: func(r *providers.CreateRequest) {
			r.CloudInit = []byte(strings.Replace(string(r.CloudInit), r.Login.Password, "other", 1))
			r.Login.Password = "other"
		}})
		test := f.create(t.Context())
		require.Contains(t, f.requireSteps(test, "request: failed", "keep: warning"), "is kept until")
		require.Regexp(t, map[string]string{
			"aws":          `get-console-output .* --region us-east-1 --instance-id i-\w+$`,
			"digitalocean": `Droplet proxy-\w+ .*Recovery Console`,
			"gcp":          `get-serial-port-output proxy-\w+ --zone us-central1-[ab]$`,
			"hetzner":      `server proxy-\w+ .*Reset root password`,
			"local":        `help providers local`,
		}[providerType], test.Steps[len(test.Steps)-1].Fix)
		require.NotEmpty(t, f.resources())
		f.check()
		f.requireNothingLeft()
	})
}

func TestCreate_NeverKeepsAnOpenProxy(t *testing.T) {
	f := newFixture(t, "hetzner")
	f.options.Keep = true
	f.change(changed{request: func(r *providers.CreateRequest) {
		r.CloudInit = []byte(strings.Replace(string(r.CloudInit), "http_access deny !logged_in", "", 1))
	}})
	f.requireSteps(f.create(t.Context()), "request without login: failed")
	f.requireNothingLeft()
}
