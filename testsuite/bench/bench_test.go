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
		if p.SingleSizeReason == "" {
			require.GreaterOrEqual(t, len(p.Sizes), 3, "%s: growth needs three sizes", p.Name)
		} else {
			require.Len(t, p.Sizes, 1, "%s has one size, since %s", p.Name, p.SingleSizeReason)
		}
		require.IsIncreasing(t, p.Sizes, p.Name)
		require.NotNil(t, p.Open, p.Name)
		figures := map[string]bool{}
		for _, f := range p.Figures {
			require.NotEmpty(t, f.Unit, f.Name)
			require.False(t, figures[f.Name], "%s: duplicate figure %s", p.Name, f.Name)
			figures[f.Name] = true
			if f.AtSize != 0 {
				require.Contains(t, p.Sizes, f.AtSize, "%s: the limit of %s is never checked", p.Name, f.Name)
			}
		}
	}
}

func TestSelectParts_MatchesNameOrPrefix(t *testing.T) {
	t.Parallel()
	all := []runner.Part{{Name: "probes"}, {Name: "probes-hanging"}, {Name: "sweep"}, {Name: "probesome"}}
	for name, c := range map[string]struct{ names, want []string }{
		"no names":   {nil, []string{"probes", "probes-hanging", "sweep", "probesome"}},
		"prefix":     {[]string{"probes"}, []string{"probes", "probes-hanging"}},
		"exact name": {[]string{"probes-hanging"}, []string{"probes-hanging"}},
		"two names":  {[]string{"sweep", "probesome"}, []string{"sweep", "probesome"}},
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
	require.EqualError(t, err, `unknown part "soak"; use one of probes, probes-hanging, sweep, probesome`)
}

func TestParseArgs(t *testing.T) {
	t.Parallel()
	c, dir, names, err := parseArgs([]string{"-sizes", "10,200", "-runs", "3", "-profile", "x", "probes", "sweep"})
	require.NoError(t, err)
	require.Equal(t, []int{10, 200}, c.Sizes)
	require.Equal(t, 3, c.Runs)
	require.Equal(t, "x", dir)
	require.Equal(t, []string{"probes", "sweep"}, names)
	for _, bad := range []string{"", "0", "-1", "a", "1,,2"} {
		_, _, _, err := parseArgs([]string{"-sizes", bad})
		require.ErrorContains(t, err, "use a positive integer", bad)
	}
}
