package dev

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

func TestSamples_UseDistinctPorts(t *testing.T) {
	t.Parallel()
	entries, err := Settings{}.samples()
	require.NoError(t, err)
	got, _ := manifest.Split(entries)
	require.Len(t, got, 2)
	require.Equal(t, v1.Metadata{
		Namespace: "default", Name: "sample-a", Labels: map[string]string{"team": "samples"},
	}, got[0].Metadata)
	require.Equal(t, "sample-b", got[1].Metadata.Name)
	require.Equal(t, v1.ProxySpec{Provider: "local", Port: 3128}, got[0].Spec)
	require.Equal(t, v1.ProxySpec{Provider: "local", Port: 3129}, got[1].Spec)

	file, err := os.ReadFile("../../../../docs/samples/proxies.yaml")
	require.NoError(t, err)
	require.Equal(t, string(file), string(samples.Proxies))
}
