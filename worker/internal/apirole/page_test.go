package apirole

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
	"github.com/egressfleet/egressfleet/internal/config"
)

func pageOptions(t *testing.T, cfg config.Config, bound string) server.Options {
	t.Helper()
	address, err := gatewayURL(cfg.Gateway, bound)
	require.NoError(t, err)
	options := server.Options{GatewayURL: address}
	addWorkflowLinks(&options, cfg.Temporal.UI, cfg.Temporal.Namespace)
	return options
}

func TestPageOptions_LinkToWebUI(t *testing.T) {
	t.Parallel()
	cfg := config.Config{Temporal: config.Temporal{Namespace: "crawlers", UI: "https://temporal.example/ui"}}
	options := pageOptions(t, cfg, "")
	const workflows = "https://temporal.example/ui/namespaces/crawlers/workflows/"
	require.Equal(t, workflows+"proxy%2Fdefault%2Fa", options.WorkflowURL("default", "a"))
	require.Equal(t, workflows+"pool%2Fdefault%2Fa", options.PoolWorkflowURL("default", "a"))

	require.Zero(t, pageOptions(t, config.Config{}, ""))
}

func TestPageOptions_DescribeGateway(t *testing.T) {
	t.Parallel()
	for want, gateway := range map[string]config.Gateway{
		"http://127.0.0.1:4711":    {Listen: config.Listen{Host: "127.0.0.1"}},
		"http://[::]:4711":         {Listen: config.Listen{Host: "::"}},
		"https://gw.example:4711":  {Listen: config.Listen{Host: "gw.example"}, TLS: config.TLS{Certificate: "tls.crt"}},
		"http://public.example:80": {Listen: config.Listen{Host: "::"}, URL: "http://public.example:80"},
	} {
		cfg := config.Config{Roles: []config.Role{config.RoleAPI, config.RoleGateway}, Gateway: gateway}
		options := pageOptions(t, cfg, "127.0.0.1:4711")
		require.Equal(t, want, options.GatewayURL.String())
	}
	elsewhere := pageOptions(t, config.Config{Gateway: config.Gateway{URL: "https://gw.example:8888"}}, "")
	require.Equal(t, "https://gw.example:8888", elsewhere.GatewayURL.String())
}
