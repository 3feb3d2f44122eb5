package cli

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	checkact "github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

func checkedProviders() *fakeSweeps {
	return &fakeSweeps{endedAt: noon.Add(-time.Minute), result: providercheck.Result{Providers: []checkact.Result{
		{Provider: "local", Type: "local"},
		{Provider: "pods", Type: "kubernetes"},
		{Provider: "cloud", Type: "hetzner", BillingIncrement: time.Hour},
		{Provider: "droplets", Type: "digitalocean", Prices: &v1.ProviderPrices{
			Currency: "USD", Other: v1.InstancePrice{Instance: new(4.0), Address: new(0.0)},
		}},
		{Provider: "rack", Type: "kvm"},
		{Provider: "untyped"},
	}}}
}

func proxyWith(fields string) string { return "metadata: {name: x}\nspec: {port: 1, " + fields + "}\n" }

func rotatingPool(provider, maxAge string) string {
	return "kind: Pool\nmetadata: {name: p}\nspec: {replicas: 1, rotation: {maxAge: " + maxAge + "}, " +
		"template: {spec: {port: 1, placement: {image: squid}}}, " +
		"spread: [{provider: untyped}, {provider: " + provider + "}]}"
}

func TestApply_WarnsAboutProviders(t *testing.T) {
	t.Parallel()
	const userData, login = ", cloudInit: {inline: hunter2}", ", authRef: {name: a, key: b}"
	const tls = ", tls: {name: a, key: c}"
	const noPassword = " ignores cloudInit, so the proxy has no password; set authRef to require one\n"
	const pool = "kind: Pool\nmetadata: {name: p}\nspec: {replicas: 1, template: {spec: {port: 1" + userData + "}}, " +
		"spread: [{provider: cloud}, {provider: pods, placement: {zone: a}}, {provider: pods, placement: {zone: b}}]}"
	const image = ", placement: {image: squid}"
	const noProxy = "runs VMs, which without cloudInit have no proxy software and no login"
	const barePool = "kind: Pool\nmetadata: {name: p}\nspec: {replicas: 1, template: {spec: {port: 1}}, " +
		"spread: [{provider: local}, {provider: cloud}]}"
	const second = "---\nmetadata: {name: z}\nspec: {port: 1, provider: locl}"
	for text, want := range map[string]string{
		proxyWith("provider: locl"):  `default/x: provider "locl" is not configured; did you mean "local"?` + "\n",
		proxyWith("provider: zzzzz"): "use one of: cloud, droplets, local, pods, rack, untyped\n",

		proxyWith("provider: local" + userData):                 `default/x: provider "local"` + noPassword,
		proxyWith("provider: pods" + userData + login):          `provider "pods" ignores cloudInit` + "\n",
		proxyWith("provider: cloud" + image + login + tls):      "does not enforce authRef",
		proxyWith("provider: local, placement: {image: squid}"): "placement.image",
		proxyWith("provider: cloud" + userData + login + tls):   "",
		proxyWith("provider: rack" + userData + login):          "",
		proxyWith("provider: cloud" + userData + login):         "cross the internet unencrypted; set tls",
		proxyWith("provider: pods" + tls):                       "does not serve TLS",
		proxyWith("provider: local" + login):                    "",
		proxyWith("provider: untyped" + userData):               "",

		proxyWith("provider: cloud" + image + ", healthCheck: {proxyAuthRef: {name: a, key: b}}"): "unencrypted",

		proxyWith("provider: cloud"):               noProxy,
		proxyWith("provider: cloud" + login + tls): noProxy,
		proxyWith("provider: rack" + login):        noProxy,
		proxyWith("provider: rack" + image):        noProxy,
		proxyWith("provider: cloud" + image):       "",
		proxyWith("provider: pods"):                "",
		proxyWith("provider: untyped"):             "",
		barePool:                                   `pool default/p: provider "cloud" ` + noProxy,

		rotatingPool("cloud", "10m"): `bills every started 60 minutes, so spec.rotation.maxAge 10m costs about 6 times`,
		rotatingPool("cloud", "1h"):  "",
		rotatingPool("pods", "10m"):  "",

		rotatingPool("droplets", "10m"): "at least 0.01 USD for each instance, so spec.rotation.maxAge 10m costs about 10.1",
		rotatingPool("droplets", "2h"):  "",

		pool:                                 `pool default/p: provider "pods"` + noPassword,
		proxyWith("provider: locl") + second: "default/x and 1 more: ",
	} {
		for _, mode := range []string{"--dry-run=false", "--dry-run"} {
			out, errOut, code := run(t.Context(), &fakeFleet{Sweeps: checkedProviders()}, text, "apply", "-f", "-", mode)
			require.Zero(t, code, errOut)
			require.Contains(t, out, "created")
			require.Contains(t, errOut, want)
			require.Regexp(t, `^(egressfleet: warning: [^\n]+\n)?$`, errOut)
			require.Equal(t, want == "", errOut == "", text)
		}
	}
}

func TestApply_WarnsOfRotationThatCannotKeepUp(t *testing.T) {
	t.Parallel()
	for rollout, want := range map[string]string{
		"{minReady: 14m}":                                 "",
		"{minReady: 15m}":                                 "takes at least 1h4m0s, more than spec.rotation.maxAge 1h",
		"{minReady: 15m, maxSurge: 3}":                    "",
		"{minReady: 15m, maxUnavailable: 1}":              "",
		"{minReady: 10m, maxSurge: 0, maxUnavailable: 1}": "takes at least 1h28m0s",
	} {
		text := "kind: Pool\nmetadata: {name: p}\nspec: {replicas: 8, rotation: {maxAge: 1h}, rollout: " + rollout +
			", template: {spec: {provider: local, port: 1}}}"
		_, errOut, code := run(t.Context(), &fakeFleet{Sweeps: checkedProviders()}, text, "apply", "-f", "-")
		require.Zero(t, code, errOut)
		require.Contains(t, errOut, want)
		require.Equal(t, want == "", errOut == "", rollout)
	}
}

func TestApply_RunsACheckOnlyIfTheLastOneLacksAProvider(t *testing.T) {
	t.Parallel()
	s := checkedProviders()
	run(t.Context(), &fakeFleet{Sweeps: s}, proxyWith("provider: local"), "apply", "-f", "-")
	require.Empty(t, s.calls)

	s.noRun = true
	_, errOut, _ := run(t.Context(), &fakeFleet{Sweeps: s}, proxyWith("provider: locl"), "apply", "-f", "-")
	require.Contains(t, errOut, "did you mean")
	require.Equal(t, []string{"run provider-check/apply {}"}, s.calls)
}

// hangingSweeps is a fleet without workers.
type hangingSweeps struct{ *fakeSweeps }

func (hangingSweeps) RunSweep(ctx context.Context, _ schedules.Schedule, _, _ any) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestApply_ProceedsWhenTheCheckHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := checkedProviders()
		f := &fakeFleet{Sweeps: hangingSweeps{s}}
		_, errOut, code := run(t.Context(), f, proxyWith("provider: locl"), "apply", "-f", "-")
		require.Zero(t, code)
		require.Contains(t, errOut, "is not configured as of the check 1m ago")

		s.noRun = true
		out, errOut, code := run(t.Context(), f, proxyWith("provider: locl"), "apply", "-f", "-")
		require.Zero(t, code)
		require.Equal(t, "default/x created\n", out+errOut)
	})
}
