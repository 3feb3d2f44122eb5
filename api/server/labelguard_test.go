package server_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func tiered(tier string, generation int64) v1.Proxy {
	p := oldInstance()
	p.Metadata.Labels = map[string]string{"tier": tier}
	p.Metadata.Generation, p.Status.ObservedGeneration = generation, generation
	return p
}

func TestLabelGuard_RefusesWriteAfterConcurrentRelabel(t *testing.T) {
	t.Parallel()
	for call, want := range map[string]int{
		"PUT ": 403, "POST /hold": 404, "POST /resume": 404, "POST /retry": 404, "POST /replace": 404,
	} {
		method, suffix, _ := strings.Cut(call, " ")
		body, lastCheck := "", int64(2)
		if method == "PUT" {
			lastCheck = 1
			body = `{"metadata": {"labels": {"tier": "gold"}}, "spec": {"provider": "gcp", "port": 3128}}`
		}
		send := func(edited v1.Proxy, headers ...string) int {
			s, f := lagging(t, replicaKeys(), tiered("gold", 1))
			f.afterGet = func(n int64) {
				if n == lastCheck { // the last read before the write
					f.put(edited)
				}
			}
			return s.do(t, method, proxyA+suffix, body, append(authAs("gold-only"), headers...)...).Code
		}
		require.Equal(t, want, send(tiered("silver", 2)), call)
		require.Equal(t, 412, send(tiered("silver", 2), "If-Match", `"2"`), call)
		require.Less(t, send(tiered("gold", 2)), 300, "%s is retried after a harmless edit", call)
	}
}

func TestLabelGuard_GivesUpUnderConstantEdits(t *testing.T) {
	t.Parallel()
	s, f := lagging(t, replicaKeys(), tiered("gold", 1))
	f.afterGet = func(n int64) { f.put(tiered("gold", n+1)) }
	require.Equal(t, 409, s.do(t, "POST", proxyA+"/hold", "", authAs("gold-only")...).Code)
}

func TestWait_HidesProxyRelabelledMeanwhile(t *testing.T) {
	t.Parallel()
	s, f := lagging(t, replicaKeys(), tiered("gold", 1))
	f.afterGet = func(int64) {
		if len(f.actions) > 0 {
			f.put(tiered("silver", 2))
		}
	}
	response := s.do(t, "POST", proxyA+"/retry?wait=30s", "", authAs("gold-only")...)
	require.Equal(t, 202, response.Code)
	require.NotContains(t, response.Body.String(), "silver")
}
