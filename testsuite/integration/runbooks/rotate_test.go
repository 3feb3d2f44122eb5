//go:build tools

package runbooks_test

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const credentialsPage, codecKeysPage = "rotate-credentials.md", "rotate-codec-keys.md"

func TestRotation_NeedsNoRestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.apply("google", "gcp", "Running")
	w.apply("pod", "kubernetes", "Running")
	w.setRetention()
	w.rotateAPIToken()
	w.rotateGCPKey()
	w.rotateKubernetesToken()
	w.checkInvalidKeyIgnored()
	require.True(t, w.runs(), "the original worker is still running")
	w.rotateCodecKeys()
}

func (w *world) setRetention() {
	w.shell(w.typed("../operations/production.md", "--retention"))
	out := w.shell("bin/temporal operator namespace describe --namespace default --output json")
	require.Contains(w.t, out, `"workflowExecutionRetentionTtl": "604800s"`)
}

// rotateAPIToken adds a second token and then revokes it.
func (w *world) rotateAPIToken() {
	before, err := os.ReadFile(w.path("tokens.yaml"))
	require.NoError(w.t, err)
	out := strings.Fields(w.shell(w.typed(credentialsPage, "tokens.yaml") + `echo "$NEW"`))
	token := out[len(out)-1]
	require.Eventually(w.t, func() bool { return w.status(token) == http.StatusOK }, soon, tick)
	w.write("tokens.yaml.next", string(before))
	w.shell("mv tokens.yaml.next tokens.yaml")
	require.Eventually(w.t, func() bool { return w.status(token) == http.StatusUnauthorized }, soon, tick)
	require.Equal(w.t, http.StatusOK, w.status(w.token))
}

// waitProvider repeats the runbook's check until the provider's READY column equals ready.
func (w *world) waitProvider(provider, ready string) {
	w.t.Helper()
	var out string
	require.Eventually(w.t, func() bool {
		out = w.shell(w.typed(credentialsPage, "egressfleet_providers_reload"), keysOf(w.dir))
		for line := range strings.Lines(out) {
			fields := strings.Fields(line)
			if len(fields) > 2 && fields[0] == provider && strings.Contains(line, " "+ready+" ") {
				return strings.Contains(out, "egressfleet_providers_reload_failed 0")
			}
		}
		return false
	}, soon, tick, "%s is ready: %s", provider, ready)
}

// rotateGCPKey rotates while both keys are valid.
func (w *world) rotateGCPKey() {
	w.waitProvider("gcp", "yes")
	require.Equal(w.t, "first", w.gate.lastKey())
	w.gate.accept("first", "second")
	w.write("new.json", serviceAccount(w.t, "second"))
	w.shell(w.typed(credentialsPage, "install -m 600"), "NEW="+w.path("new.json"), "FILE="+w.path("gcp.json"))
	require.Eventually(w.t, func() bool { w.waitProvider("gcp", "yes"); return w.gate.lastKey() == "second" }, soon, tick)
	w.gate.accept("second")
	w.waitProvider("gcp", "yes")
	w.apply("google-2", "gcp", "Running")
}

// rotateKubernetesToken rotates after the old token has been revoked.
func (w *world) rotateKubernetesToken() {
	w.waitProvider("kubernetes", "yes")
	token := w.kubernetes.SwapToken()
	w.waitProvider("kubernetes", "no")
	w.apply("pod-2", "kubernetes", "Blocked")
	w.mountSecret("kubernetes", w.kubeconfig(token))
	w.waitProvider("kubernetes", "yes")
	w.waitPhase("pod-2", "Running")
	require.Len(w.t, w.kubernetes.Pods(w.t), 2)
}

// checkInvalidKeyIgnored checks that a malformed key file leaves the previous key in use.
func (w *world) checkInvalidKeyIgnored() {
	w.write("new.json", "{ no key")
	w.shell(w.typed(credentialsPage, "install -m 600"), "NEW="+w.path("new.json"), "FILE="+w.path("gcp.json"))
	check := w.typed(credentialsPage, "egressfleet_providers_reload")
	require.Eventually(w.t, func() bool {
		out := w.shell(check, keysOf(w.dir))
		return strings.Contains(out, "egressfleet_providers_reload_failed 1") && strings.Contains(out, "credentialsFile")
	}, soon, tick)
	w.apply("google-3", "gcp", "Running")
	w.write("new.json", serviceAccount(w.t, "second"))
	w.shell(w.typed(credentialsPage, "install -m 600"), "NEW="+w.path("new.json"), "FILE="+w.path("gcp.json"))
	w.waitProvider("gcp", "yes")
	require.NotContains(w.t, w.log.String(), "PRIVATE KEY")
}
