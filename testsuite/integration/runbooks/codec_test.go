//go:build tools

package runbooks_test

import (
	"regexp"
	"strings"

	"github.com/stretchr/testify/require"
)

// proxyCount is the size of the fleet after the credential rotations.
const proxyCount = 5

var keyName = regexp.MustCompile(`2026-1[0-9]`)

// keysByWorkflow runs the runbook's listing of the key IDs that each workflow uses.
func (w *world) keysByWorkflow() map[string][]string {
	w.t.Helper()
	found := map[string][]string{}
	for line := range strings.Lines(w.runCodecBlock("encryption-key-id")) {
		if id, _, ok := strings.Cut(line, " "); ok && strings.Contains(id, "/") {
			found[id] = keyName.FindAllString(line[len(id):], -1)
		}
	}
	return found
}

// runCodecBlock runs the runbook's setup block and then the block containing substr.
func (w *world) runCodecBlock(substr string) string {
	w.t.Helper()
	return w.shell(w.typed(codecKeysPage, "CODEC=(") + "\n" + w.typed(codecKeysPage, substr))
}

func (w *world) rotateCodecKeys() {
	old := w.keysByWorkflow()
	require.Equal(w.t, []string{"2026-11"}, old["proxy/default/pod"])
	w.runCodecBlock("> $K/keys/2026-12")
	// The runbook waits ten seconds for the worker to load the key.
	require.Eventually(w.t, func() bool {
		w.shell("bin/starter hold pod; bin/starter resume pod", keysOf(w.dir))
		return strings.Contains(strings.Join(w.keysByWorkflow()["proxy/default/pod"], " "), "2026-12")
	}, soon, tick, "the worker uses the new key")
	w.runCodecBlock(`--input '{"renew": true}'`)
	require.Eventually(w.t, func() bool {
		rotated := 0
		for id, keys := range w.keysByWorkflow() {
			if strings.HasPrefix(id, "proxy/") && strings.Join(keys, " ") == "2026-12" {
				rotated++
			}
		}
		return rotated == proxyCount
	}, soon, tick, "every proxy uses only the new key")

	w.runCodecBlock("schedule delete")
	w.end()
	w.start()
	status := w.shell("bin/starter gc status", keysOf(w.dir))
	require.Contains(w.t, strings.ToLower(status), "next")

	w.runCodecBlock("2026-11.away")
	w.end()
	w.start()
	for _, name := range []string{"google", "google-2", "google-3", "pod", "pod-2"} {
		w.waitPhase(name, "Running")
	}
	w.shell("bin/starter drain --all --yes", keysOf(w.dir))
	require.Empty(w.t, w.gate.cloud.Instances())
	require.NotContains(w.t, w.log.String(), "which this process does not have")
}
