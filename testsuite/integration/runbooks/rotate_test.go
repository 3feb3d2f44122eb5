//go:build tools

package runbooks_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const (
	credentialsPage = "docs/runbooks/rotate-credentials.md"
	codecKeysPage   = "docs/runbooks/encryption.md"
)

func TestRotation_NeedsNoRestart(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.apply("google", "gcp", "Running")
	f.apply("pod", "kubernetes", "Running")
	f.setRetention()
	f.rotateAPIToken()
	f.rotateGCPKey()
	f.rotateKubernetesToken()
	f.checkInvalidKeyIgnored()
	require.True(t, f.Worker.Running(), "the original worker is still running")
	f.rotateCodecKeys()
}

func (f *fixture) setRetention() {
	f.Shell(fleettest.ShellBlock(f.T, productionPage, "--retention"))
	out := f.Shell("bin/temporal operator namespace describe --namespace default --output json")
	require.Contains(f.T, out, `"workflowExecutionRetentionTtl": "604800s"`)
}

// rotateAPIToken adds a second token and then revokes it.
func (f *fixture) rotateAPIToken() {
	before := f.Read("tokens.yaml")
	out := strings.Fields(f.Shell(fleettest.ShellBlock(f.T, credentialsPage, "tokens.yaml") + `echo "$NEW"`))
	token := out[len(out)-1]
	fleettest.Eventually(f.T, func() bool { return f.status(token) == http.StatusOK })
	f.Write("tokens.yaml.next", before)
	f.Shell("mv tokens.yaml.next tokens.yaml")
	fleettest.Eventually(f.T, func() bool { return f.status(token) == http.StatusUnauthorized })
	require.Equal(f.T, http.StatusOK, f.status(f.Token))
}

// waitProvider repeats the runbook's check until the provider's READY column equals ready.
func (f *fixture) waitProvider(provider, ready string) {
	f.T.Helper()
	var out string
	fleettest.Eventually(f.T, func() bool {
		out = f.Shell(fleettest.ShellBlock(f.T, credentialsPage, "egressfleet_providers_reload"))
		for line := range strings.Lines(out) {
			fields := strings.Fields(line)
			if len(fields) > 2 && fields[0] == provider && strings.Contains(line, " "+ready+" ") {
				return strings.Contains(out, "egressfleet_providers_reload_failed 0")
			}
		}
		return false
	}, "%s is ready: %s", provider, ready)
}

// rotateGCPKey rotates while both keys are valid.
func (f *fixture) rotateGCPKey() {
	f.waitProvider("gcp", "yes")
	require.Equal(f.T, "first", f.gate.lastKey())
	f.gate.accept("first", "second")
	f.installGCPKey(serviceAccount(f.T, "second"))
	fleettest.Eventually(f.T, func() bool { f.waitProvider("gcp", "yes"); return f.gate.lastKey() == "second" })
	f.gate.accept("second")
	f.waitProvider("gcp", "yes")
	f.apply("google-2", "gcp", "Running")
}

// rotateKubernetesToken rotates after the old token has been revoked.
func (f *fixture) rotateKubernetesToken() {
	f.waitProvider("kubernetes", "yes")
	token := f.kubernetes.SwapToken()
	f.waitProvider("kubernetes", "no")
	f.apply("pod-2", "kubernetes", "Blocked")
	f.mountSecret("kubernetes", f.kubeconfig(token))
	f.waitProvider("kubernetes", "yes")
	f.waitPhase("pod-2", "Running")
	require.Len(f.T, f.kubernetes.Pods(f.T), 2)
}

// checkInvalidKeyIgnored checks that a malformed key file leaves the previous key in use.
func (f *fixture) checkInvalidKeyIgnored() {
	f.installGCPKey("{ no key")
	check := fleettest.ShellBlock(f.T, credentialsPage, "egressfleet_providers_reload")
	fleettest.Eventually(f.T, func() bool {
		out := f.Shell(check)
		return strings.Contains(out, "egressfleet_providers_reload_failed 1") && strings.Contains(out, "credentialsFile")
	})
	f.apply("google-3", "gcp", "Running")
	f.installGCPKey(serviceAccount(f.T, "second"))
	f.waitProvider("gcp", "yes")
	require.NotContains(f.T, f.Worker.Log.String(), "PRIVATE KEY")
}

// installGCPKey replaces the provider's key file with the runbook's commands.
func (f *fixture) installGCPKey(key string) {
	f.Setenv("NEW", f.Write("new.json", key))
	f.Setenv("FILE", f.Path("gcp.json"))
	f.Shell(fleettest.ShellBlock(f.T, credentialsPage, "install -m 600"))
}
