package config_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

func TestLoad_GatewayFlags(t *testing.T) {
	t.Parallel()
	got, err := load(t, "gateway: {accessLog: true}", nil, []string{
		"--gateway-allow-private-targets", "--role", "gateway", "--installation=dev", "--gateway-access-log=false",
		"--gateway-host=0.0.0.0", "--api-tokens-file=t", "--gateway-sources=10.0.0.0/8=a", "--gateway-sources=::1/128=b",
	})
	require.NoError(t, err, "a gateway needs no providers file")
	require.Equal(t, target.AllowPrivate, got.Gateway.AllowPrivateTargets)
	require.False(t, got.Gateway.AccessLog)
	require.Len(t, got.Gateway.Sources, 2)
}

func TestLoad_AllowPrivateTargetsIsABooleanOrLoopback(t *testing.T) {
	t.Parallel()
	const base = "installation: dev\nprovidersFile: p.yaml\n"
	for want, spellings := range map[target.Filter]string{
		target.AllowPrivate:  "true True TRUE t T yes Y on ON 1",
		target.PublicOnly:    "false False FALSE f F no N off OFF 0",
		target.AllowLoopback: "loopback Loopback",
	} {
		for text := range strings.FieldsSeq(spellings) {
			for _, source := range []struct {
				file          string
				environ, args []string
			}{
				{file: "gateway: {allowPrivateTargets: " + text + "}"},
				{file: "gateway: {allowPrivateTargets: '" + text + "'}"},
				{environ: []string{"EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS= " + text}},
				{file: "gateway: {allowPrivateTargets: true}", args: []string{"--gateway-allow-private-targets=" + text}},
			} {
				got, err := load(t, base+source.file, source.environ, source.args)
				require.NoError(t, err, source)
				require.Equal(t, want, got.Gateway.AllowPrivateTargets, source)
			}
		}
	}

	_, err := load(t, base+"gateway: {allowPrivateTargets: lan}", nil, nil)
	require.ErrorContains(t, err, `gateway.allowPrivateTargets: "lan" is not true, false or loopback`)
}

func TestLoad_SpareConnectionsCoverAListOnlyIfAsked(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		file            string
		args            []string
		atFleet, atList bool
	}{
		{atFleet: true},
		{file: "gateway: {spareConnections: true}", atFleet: true, atList: true},
		{args: []string{"--gateway-spare-connections"}, atFleet: true, atList: true},
		{file: "gateway: {spareConnections: false}"},
		{file: "gateway: {spareConnections: true}", args: []string{"--gateway-spare-connections=false"}},
	} {
		got, err := load(t, "installation: dev\nprovidersFile: p.yaml\n"+row.file, nil, row.args)
		require.NoError(t, err, row)
		require.Equal(t, row.atFleet, got.Gateway.SpareConnections, row)
		require.Equal(t, row.atList, got.Gateway.SparesAtList, row)
	}
}

func TestLoad_StandaloneNeedsListAndNoInstallation(t *testing.T) {
	t.Parallel()
	const list = "gateway: {upstreamsFile: list.txt}"
	got, err := load(t, list, nil, []string{"--role=gateway"})
	require.NoError(t, err)
	require.True(t, got.Standalone())

	got, err = load(t, list, nil, []string{"--role=gateway", "--installation=dev"})
	require.NoError(t, err)
	require.False(t, got.Standalone())

	for role, text := range map[string]string{"gateway": "", "gateway,api": list, "api": list} {
		_, err = load(t, text, nil, []string{"--role", role})
		require.ErrorContains(t, err, "installation: is required", role)
		require.ErrorContains(t, err, "use only --role gateway and --gateway-upstreams-file", role)
	}
}

func TestLoad_RejectsInvalidGatewaySettings(t *testing.T) {
	t.Parallel()
	for variable, want := range map[string]string{
		"HOST=0.0.0.0":            `gateway.host: "0.0.0.0" is not a loopback address and needs api.tokensFile`,
		"TLS_KEY=k":               `gateway.tls.key: "k" needs gateway.tls.certificate`,
		"TLS_CERTIFICATE=c":       `gateway.tls.certificate: "c" needs gateway.tls.key`,
		"INTERCEPT_KEY=k":         `gateway.intercept.key: "k" needs gateway.intercept.certificate`,
		"INTERCEPT_CERTIFICATE=c": `gateway.intercept.certificate: "c" needs gateway.intercept.key`,
		"SOURCES=10.0.0.0/8=NAME": "gateway.sources: 10.0.0.0/8 names a token and needs api.tokensFile",
		"SOURCES=::1/128=a,NAME":  "gateway.sources: entry 2: is not CIDR=TOKEN_NAME",
		"SOURCES=10.0.0.1=NAME":   `"10.0.0.1" is not a CIDR`,
		"SOURCES=10.0.0.1/8=NAME": "use 10.0.0.0/8 for the network or 10.0.0.1/32 for the host",
		"SOURCES=::/0=a,::/0=b":   "::/0 is listed twice",
		"ACCESS_LOG=maybe":        `gateway.accessLog: "maybe" is neither true nor false`,
		"SITE_RATE=-1":            `gateway.siteRate: "-1" is not a number of at least 0`,
		"SITE_RATE=5s":            `per second as a bare number, such as 0.5, or with a unit`,
		"SITE_RATE=NaN":           `gateway.siteRate: "NaN"`,
		"MAX_HEADER_BYTES=64":     `gateway.maxHeaderBytes: "64" is not a whole number within 1024 to 1048576`,
		"MAX_CONNECTIONS=0":       `gateway.maxConnections: "0" is neither auto nor`,
		"MAX_TUNNEL_AGE=500ms":    `gateway.maxTunnelAge: "500ms" is not a duration of at least 1s`,
		"IDLE_TIMEOUT=5":          `gateway.idleTimeout: "5" is not a duration`,
	} {
		environ := []string{"EGRESSFLEET_GATEWAY_" + strings.ReplaceAll(variable, "NAME", "s3nt1nel")}
		_, err := load(t, "{installation: dev, roles: [gateway]}", environ, nil)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "s3nt1nel", "the name may be a pasted token")
	}
}

func TestLoad_ReadsRatesWithUnitsAndWarnsOfMatchesFromEverySource(t *testing.T) {
	t.Parallel()
	const base, rules = "installation: dev\nroles: [gateway]\n", "[{match: all, rate: 900/h}]"
	for name, c := range map[string]struct {
		file           string
		environ, flags []string
	}{
		"file":     {file: "gateway: {siteRate: 30/min, sites: " + rules + "}"},
		"variable": {environ: []string{"EGRESSFLEET_GATEWAY_SITE_RATE=30/min", "EGRESSFLEET_GATEWAY_SITES=" + rules}},
		"flag":     {flags: []string{"--gateway-site-rate=30/min", "--gateway-sites=" + rules}},
	} {
		got, err := load(t, base+c.file, c.environ, c.flags)
		require.NoError(t, err, name)
		require.InDelta(t, 0.5, got.Gateway.SiteRate, 0, name)
		require.InDelta(t, 0.25, got.Gateway.Sites.For("all").Rate, 0, name)
		require.Len(t, got.Warnings, 1, name)
		require.Contains(t, got.Warnings[0], "gateway.sites: match: all covers only", name)
	}
}

func TestLoad_UpstreamsURLIsSecret(t *testing.T) {
	t.Parallel()
	const variable, url = "EGRESSFLEET_GATEWAY_UPSTREAMS_URL=", "https://vendor.test/list?key=s3nt1nel"
	got, err := load(t, "roles: [gateway]", []string{variable + url + "\n"}, nil)
	require.NoError(t, err)
	require.True(t, got.Standalone())
	require.Equal(t, url, string(got.Gateway.UpstreamsURL))
	require.Equal(t, 5*time.Minute, got.Gateway.UpstreamsRefresh)
	encoded, err := json.Marshal(got.Gateway)
	require.NoError(t, err)
	require.NotContains(t, fmt.Sprintf("%v %+v %#v %s", got, got.Gateway, got, encoded), "s3nt1nel")

	for text, want := range map[string]string{
		"upstreamsURL: 'vendor.test/s3nt1nel'":           "gateway.upstreamsURL: is not an http or https URL",
		"upstreamsURL: 'https://vendor.test/%zs3nt1nel'": "gateway.upstreamsURL: is not an http or https URL",
		"upstreamsURL: ['URL']":                          "gateway.upstreamsURL",
		"upstreamsFile: 'URL'":                           "set gateway.upstreamsURL instead",
		"upstreamsURL: 'URL', upstreamsFile: list":       "set only one",
		"upstreamsURL: 'URL', upstreamsRefresh: 9s":      "at least 10s",
	} {
		_, err := load(t, "{roles: [gateway], gateway: {"+strings.Replace(text, "'URL'", "'"+url+"'", 1)+"}}", nil, nil)
		require.ErrorContains(t, err, want, text)
		require.NotContains(t, err.Error(), "s3nt1nel")
	}
}

func TestLoad_GatewayPeers(t *testing.T) {
	t.Parallel()
	flags := []string{"--role=api", "--installation=dev"}
	got, err := load(t, `gateway: {peers: [a.example:8888, "[fd00::1]:1"], tls: {certificate: c}}`, nil, flags)
	require.NoError(t, err, "the API needs no key")
	require.Equal(t, []string{"a.example:8888", "[fd00::1]:1"}, got.Gateway.Peers)

	got, err = load(t, "", nil, append(flags, "--gateway-peers=a:1", "--gateway-peers=b:2"))
	require.NoError(t, err)
	require.Equal(t, []string{"a:1", "b:2"}, got.Gateway.Peers)

	for _, entry := range []string{"a", "a:0", "a:65536", ":1", "a:1/", "http://a:1", "s3cret@a:1", "fd00::1:1"} {
		_, err := load(t, "", nil, append(flags, "--gateway-peers=b:2,"+entry))
		require.ErrorContains(t, err, "entry 2 is not HOST:PORT", entry)
		require.NotContains(t, err.Error(), "s3cret")
	}
}

func TestGateway_SiteRateReplacesTheBuiltInRate(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]struct{ ofRule, ofAssets, siteRate float64 }{
		"gateway: {}":              {ofRule: 1, ofAssets: 10},
		"gateway: {sites: []}":     {ofRule: 1, ofAssets: 10},
		"gateway: {siteRate: }":    {ofRule: 1, ofAssets: 10},
		"gateway: {siteRate: 0}":   {},
		"gateway: {siteRate: 5/s}": {siteRate: 5},
	} {
		c, err := load(t, "installation: dev\nprovidersFile: p.yaml\n"+settings, nil, nil)
		require.NoError(t, err, settings)
		rule := c.Gateway.Sites.For("shop.example")
		require.InDelta(t, want.ofRule, rule.Rate, 0, settings)
		require.InDelta(t, want.ofAssets, rule.AssetRate, 0, settings)
		require.InDelta(t, want.siteRate, c.Gateway.SiteRate, 0, settings)
		require.True(t, rule.ObeysRobots, settings)
	}
}
