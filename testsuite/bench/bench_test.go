package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

func TestParts_AreWellFormed(t *testing.T) {
	t.Parallel()
	names := map[string]bool{}
	for _, p := range parts() {
		require.NotEmpty(t, p.Name)
		require.False(t, names[p.Name], "duplicate part %s", p.Name)
		names[p.Name] = true
		require.NotEmpty(t, p.Description, p.Name)
		require.Positive(t, p.ShortSize, p.Name)
		require.GreaterOrEqual(t, p.Size, p.ShortSize, p.Name)
		require.NotNil(t, p.Open, p.Name)
		figures := map[string]bool{}
		for _, f := range p.Figures {
			require.NotEmpty(t, f.Unit, f.Name)
			require.False(t, figures[f.Name], "%s: duplicate figure %s", p.Name, f.Name)
			figures[f.Name] = true
		}
	}
}

func TestSelectParts_MatchesNameOrPrefix(t *testing.T) {
	t.Parallel()
	all := []runner.Part{{Name: "gateway"}, {Name: "gateway-bulk"}, {Name: "pool"}, {Name: "gateways"}}
	for name, c := range map[string]struct{ names, want []string }{
		"no names":   {nil, []string{"gateway", "gateway-bulk", "pool", "gateways"}},
		"prefix":     {[]string{"gateway"}, []string{"gateway", "gateway-bulk"}},
		"exact name": {[]string{"gateway-bulk"}, []string{"gateway-bulk"}},
		"two names":  {[]string{"pool", "gateways"}, []string{"pool", "gateways"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			found, err := selectParts(all, c.names)
			require.NoError(t, err)
			var got []string
			for _, p := range found {
				got = append(got, p.Name)
			}
			require.Equal(t, c.want, got)
		})
	}
	_, err := selectParts(all, []string{"soak"})
	require.EqualError(t, err, `unknown part "soak"; use one of gateway, gateway-bulk, pool, gateways`)
}

func TestParseArgs(t *testing.T) {
	t.Parallel()
	args := []string{"-short", "-sizes", "10,200", "-runs", "3", "-profile", "x", "gateway", "pool"}
	c, dir, names, err := parseArgs(args)
	require.NoError(t, err)
	require.Equal(t, []int{10, 200}, c.Sizes)
	require.Equal(t, 3, c.Runs)
	require.True(t, c.Short)
	require.Equal(t, "x", dir)
	require.Equal(t, []string{"gateway", "pool"}, names)
	for _, bad := range []string{"", "0", "-1", "a", "1,,2"} {
		_, _, _, err := parseArgs([]string{"-sizes", bad})
		require.ErrorContains(t, err, "use a positive integer", bad)
	}
}
