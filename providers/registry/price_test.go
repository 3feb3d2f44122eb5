package registry_test

import (
	"context"
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

type sizedProvider struct {
	providers.Provider
	Size string `json:"size"`
}

func (p *sizedProvider) DefaultMachineType() string { return p.Size }

func loadSized(t *testing.T, typ, path string) *registry.Live {
	t.Helper()
	build := func(_ context.Context, _ registry.Env, p struct {
		Size string `json:"size"`
	},
	) (*sizedProvider, error) {
		return &sizedProvider{Size: p.Size}, nil
	}
	live := registry.NewLive(registry.LiveOptions{File: path, Options: registry.Options{
		Installation: "test", Factories: []registry.Factory{registry.NewFactory(typ, build)},
	}})
	require.NoError(t, live.Load(t.Context()))
	return live
}

func describePrice(t *testing.T, live *registry.Live) string {
	t.Helper()
	p, release, ok := live.Lookup("a")
	require.True(t, ok)
	defer release()
	table, err := price.Of(t.Context(), p)
	require.NoError(t, err)
	return price.Describe(table, "", 3)
}

func TestLive_ReloadsChangedPrice(t *testing.T) {
	t.Parallel()
	file := func(block string) string {
		return "providers: [{name: a, type: cloud, cloud: {size: t3.micro}, price: " + block + "}]"
	}
	path := write(t, file(
		"{currency: USD, asOf: 2026-12-01, machineTypes: {t3.micro: 8.23}, address: 3.65, trafficPerTB: 90}"))
	live := loadSized(t, "cloud", path)
	require.Equal(t, "35.64 USD a month for 3 instances with their addresses; traffic: 90.00 USD per TB; "+
		"before tax, from the providers file, as of 2026-12-01", describePrice(t, live))

	for _, step := range []struct {
		block, want string
		valid       bool
	}{
		{"{currency: eur, instance: 2, address: 0}", "6.00 EUR a month", true},
		{"{currency: EUR, instance: -1}", "6.00 EUR a month", false},
		{"null", "unknown for 3 instances", true},
	} {
		require.NoError(t, os.WriteFile(path, []byte(file(step.block)), 0o600))
		require.Equal(t, step.valid, live.Load(t.Context()) == nil, step.block)
		require.Contains(t, describePrice(t, live), step.want)
	}
}

func TestLoadFile_TypeNamedPriceKeepsItsBlock(t *testing.T) {
	t.Parallel()
	live := loadSized(t, "price", write(t, "providers: [{name: a, type: price, price: {size: big}}]"))
	p, release, _ := live.Lookup("a")
	defer release()
	require.Equal(t, price.Table{Defaults: []string{"big"}}, price.Stated(p))
}

func TestEntry_IsStoredWithoutPrice(t *testing.T) {
	t.Parallel()
	entries, err := registry.LoadFile(write(t, "providers: [{name: a, type: gcp, price: {currency: USD, address: 1}}]"))
	require.NoError(t, err)
	stored, err := json.Marshal(entries[0])
	require.NoError(t, err)
	require.JSONEq(t, `{"Name": "a", "Type": "gcp", "Block": null}`, string(stored))
}

func TestLoadFile_RejectsInvalidPrice(t *testing.T) {
	t.Parallel()
	const usd = "currency: USD\n      "
	for block, want := range map[string]string{
		"5":                                    "line 4: providers[0].price: is not a mapping",
		"address: 1":                           "line 4: providers[0].price.currency: is required; write a three-letter",
		"currency: $":                          "line 5: providers[0].price.currency: is not a currency",
		"currency: [USD]":                      "line 5: providers[0].price.currency: is not a single value",
		usd + "asOf: 12/01/2026":               "line 6: providers[0].price.asOf: is not a date",
		usd + "asOf: 2026-02-30":               "line 6: providers[0].price.asOf: is not a date",
		usd + "address: -1":                    "line 6: providers[0].price.address: is not an amount",
		usd + "address: 3,65":                  "price.address: is not an amount",
		usd + "address: ''":                    "price.address: is not an amount",
		usd + "address: " + secret:             "price.address: is not an amount",
		usd + "instance: NaN":                  "price.instance: is not an amount",
		usd + "trafficPerTB: Inf":              "price.trafficPerTB: is not an amount",
		usd + "includedTB: 20 TB":              "price.includedTB: is not an amount",
		usd + "traffic: 1":                     `line 6: providers[0].price: unknown key "traffic"`,
		usd + "machineTypes: [t3.micro]":       "price.machineTypes: is not a mapping",
		usd + "machineTypes: {t3.micro: $8}":   "is not an amount",
		usd + "machineTypes: {t3.micro: 8,23}": "has no amount; write one with a decimal point",
		usd + "machineTypes: {t3 micro: 8}":    "is not a machine type",
	} {
		_, err := registry.LoadFile(write(t, "providers:\n  - name: a\n    type: aws\n    price:\n      "+block+"\n"))
		require.ErrorContains(t, err, want, block)
		require.NotContains(t, err.Error(), secret)
	}
}
