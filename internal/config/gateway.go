package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

// Gateway configures the gateway role. Its tokens come from API.TokensFile.
type Gateway struct {
	Listen
	TLS TLS
	URL string // optional; how clients reach the gateway
	// Peers are the host:port of all gateways, which the api role asks for their traffic.
	Peers []string

	Intercept Intercept
	StateDir  string // optional

	// UpstreamsFile or UpstreamsURL optionally lists proxies outside the fleet.
	UpstreamsFile    string
	UpstreamsURL     Secret
	UpstreamsRefresh time.Duration // between downloads
	UpstreamsScheme  string
	UpstreamsFormat  string // empty detects the layout of each line

	Sources             []Source
	AllowPrivateTargets target.Filter
	AccessLog           bool
	AlwaysChallenge     bool

	MaxConnections         int // 0 derives it from the memory and descriptor limits
	MaxSites               int // 0 derives it from the memory limit
	MaxSessions            int // 0 derives it from the memory limit
	MaxConnectionsPerToken int // 0 is unlimited
	MaxHeaderBytes         int
	SiteRate               float64        // per second; 0 leaves the rate to Sites
	HasSiteRate            bool           // the owner has written it, even if as 0
	Sites                  siterule.Rules // with the built-in rule
	SiteWait               time.Duration
	SpareConnections       bool // at the fleet's own proxies
	SparesAtList           bool // at list entries too
	SharedRate             bool // rates are for all of Peers together, if there are any

	Identity Identity
	Budgets  []budget.Budget

	HeaderTimeout, IdleTimeout, SessionTimeout, WakeTimeout, MaxStale, ShutdownGrace time.Duration

	AttemptTimeout time.Duration
	MaxTunnelAge   time.Duration // 0 is unlimited
}

// Source gives the clients in a network the permissions of a token, without a login.
type Source struct {
	Prefix netip.Prefix
	Token  string // the token's name
}

const (
	keySources        = "gateway.sources"
	keySites          = "gateway.sites"
	keySpares         = "gateway.spareConnections"
	keyPrivateTargets = "gateway.allowPrivateTargets"
)

// Bounds of the gateway's limits.
const (
	minHeaderBytes = 1 << 10
	maxHeaderBytes = 1 << 20
	maxPerToken    = 1_000_000
)

// ErrNeedsTokens is in the error for a setting of the gateway that works only with tokens.
var ErrNeedsTokens = errors.New("needs api.tokensFile")

func (g Gateway) validate(tokensFile string) error {
	errs := []error{
		g.TLS.validate("gateway.tls"), g.Intercept.validate(), g.validateUpstreams(),
		g.validateSigning(),
	}
	if tokensFile == "" && !isLoopback(g.Host) {
		errs = append(errs, fmt.Errorf("gateway.host: %q is not a loopback address and %w: "+
			"without tokens the gateway would be an open proxy", g.Host, ErrNeedsTokens))
	}
	if tokensFile == "" && len(g.Sources) > 0 {
		errs = append(errs, fmt.Errorf("gateway.sources: %s names a token and %w", g.Sources[0].Prefix, ErrNeedsTokens))
	}
	return errors.Join(errs...)
}

// warnings describes the settings that are valid, but probably not what was meant.
func (g Gateway) warnings() (warnings []string) {
	for _, warning := range g.Sites.Warnings() {
		warnings = append(warnings, keySites+": "+warning)
	}
	return warnings
}

func gatewaySettings() []setting {
	return []setting{
		{
			"gateway.host", "gateway-host", "127.0.0.1", "gateway listen address; beyond loopback it needs api.tokensFile",
			func(c *Config, v string) error { return setNonEmpty(&c.Gateway.Host, v) },
		},
		{
			"gateway.port", "gateway-port", "8888", "gateway port for HTTP and SOCKS5; 0 picks a free one",
			func(c *Config, v string) error { return setPort(&c.Gateway.Port, v) },
		},
		{
			"gateway.url", "gateway-url", "", "gateway URL that the status page shows, such as " +
				"https://gateway.example:8888; unset shows the gateway of the same process",
			func(c *Config, v string) error { return setGatewayURL(&c.Gateway.URL, v) },
		},
		{
			keyPeers, "gateway-peers", "", "comma-separated HOST:PORT of all gateways; a name stands for all its " +
				"addresses. They share rates, pauses, slowdowns, bans and budgets, and the api role shows their traffic",
			func(c *Config, v string) error { return setPeers(&c.Gateway.Peers, v) },
		},
		{
			"gateway.tls.certificate", "gateway-tls-certificate", "", "PEM certificate chain for the gateway, " +
				"reloaded on change; unset disables TLS. The api and gateway roles verify gateway.peers with it",
			func(c *Config, v string) error { c.Gateway.TLS.Certificate = v; return nil },
		},
		{
			"gateway.tls.key", "gateway-tls-key", "", "PEM private key for gateway.tls.certificate",
			func(c *Config, v string) error { c.Gateway.TLS.Key = v; return nil },
		},
		{
			keySources, "gateway-sources", "", "comma-separated CIDR=TOKEN_NAME; clients in that network " +
				"get the token's permissions without a login",
			func(c *Config, v string) error { return setSources(&c.Gateway.Sources, v) },
		},
		{
			keyPrivateTargets, "gateway-allow-private-targets", off, "true allows localhost and loopback, private and " +
				"link-local addresses as destinations; loopback allows only localhost and loopback addresses",
			func(c *Config, v string) error { return setTargetFilter(&c.Gateway.AllowPrivateTargets, v) },
		},
		{
			"gateway.alwaysChallenge", "gateway-always-challenge", off, "answer 407 to HTTP clients that send no login, " +
				"even where none is needed, so that browsers send their user name",
			func(c *Config, v string) error { return setBool(&c.Gateway.AlwaysChallenge, v) },
		},
		{
			"gateway.stateDir", "gateway-state-dir", "", "directory in which the gateway keeps the fleet, sticky ids, " +
				"bans, pauses, statistics and the usage of budgets across restarts; one for each gateway",
			func(c *Config, v string) error { c.Gateway.StateDir = v; return nil },
		},
		{
			"gateway.accessLog", "gateway-access-log", off, "log every gateway request",
			func(c *Config, v string) error { return setBool(&c.Gateway.AccessLog, v) },
		},
	}
}

func setTargetFilter(dst *target.Filter, text string) error {
	allowsAll, isBool := document.ParseBool(text)
	switch {
	case allowsAll:
		*dst = target.AllowPrivate
	case isBool:
		*dst = target.PublicOnly
	case strings.EqualFold(strings.TrimSpace(text), target.LoopbackName):
		*dst = target.AllowLoopback
	default:
		return fmt.Errorf("%q is not true, false or %s", text, target.LoopbackName)
	}
	return nil
}

// setSpareConnections gives list entries spares only on request. A vendor may limit its connections, and refuse the
// excess in a way that cannot be told from a failing site.
func (g *Gateway) setSpareConnections(text string) error {
	if text == "" {
		g.SpareConnections = true
		g.SparesAtList = false
		return nil
	}
	err := setBool(&g.SpareConnections, text)
	g.SparesAtList = g.SpareConnections
	return err
}

func gatewayLimitSettings() []setting {
	return []setting{
		{
			"gateway.maxConnections", "gateway-max-connections", auto, "concurrent client connections and requests; " +
				"auto scales with the memory and descriptor limits, up to 10000",
			func(c *Config, v string) error { return setCount(&c.Gateway.MaxConnections, v, 1) },
		},
		{
			"gateway.maxConnectionsPerToken", "gateway-max-connections-per-token", "0", "open connections " +
				"of one token, including idle ones, and its concurrent requests; 0 is unlimited",
			func(c *Config, v string) error { return setUpTo(&c.Gateway.MaxConnectionsPerToken, v, maxPerToken) },
		},
		{
			keySpares, "gateway-spare-connections", "", "keep connections to busy exits ready, which " +
				"saves each new tunnel up to two round trips; unset does so for the fleet's own proxies, and true also " +
				"for a proxy list",
			func(c *Config, v string) error { return c.Gateway.setSpareConnections(v) },
		},
		{
			"gateway.maxSites", "gateway-max-sites", auto, "sites whose robots.txt, rate and pause are remembered, " +
				"at about 1.5 KiB each; auto scales with the memory limit, up to 120000",
			func(c *Config, v string) error { return setCount(&c.Gateway.MaxSites, v, 1) },
		},
		{
			"gateway.maxSessions", "gateway-max-sessions", auto, "sticky ids pinned to an exit; " +
				"auto scales with the memory limit, up to 100000",
			func(c *Config, v string) error { return setCount(&c.Gateway.MaxSessions, v, 1) },
		},
		{
			"gateway.maxHeaderBytes", "gateway-max-header-bytes", "65536", "size of a request's headers; 1024 to 1048576",
			func(c *Config, v string) error {
				return setWithin(&c.Gateway.MaxHeaderBytes, v, minHeaderBytes, maxHeaderBytes)
			},
		},
		{
			"gateway.siteRate", "gateway-site-rate", "", "requests per second to a site whose rule has no rate, " +
				"such as 0.5, 10/min or 600/h; 0 is unlimited; it replaces the built-in 1/s and assetRate",
			func(c *Config, v string) error {
				c.Gateway.HasSiteRate = v != ""
				return setRate(&c.Gateway.SiteRate, cmp.Or(v, "0"))
			},
		},
		{
			keySites, "gateway-sites", "", "rules for sites, as a YAML list such as [{match: shop.example, rate: 2}]; " +
				"they inherit from the built-in polite rule",
			func(c *Config, v string) (err error) { // it needs gateway.siteRate, which is therefore listed first
				c.Gateway.Sites, err = siterule.Parse(v, siterule.BuiltIn(c.Gateway.HasSiteRate))
				return err
			},
		},
		{
			"gateway.siteWait", "gateway-site-wait", "2m", "how long a request waits for a site's limits or pause " +
				"before it gets 429, and for an exit while its exits are down; at least 1s",
			func(c *Config, v string) error { return setInterval(&c.Gateway.SiteWait, v) },
		},
	}
}

func gatewayTimeoutSettings() []setting {
	return []setting{
		{
			"gateway.headerTimeout", "gateway-header-timeout", "10s", "time for a client to send its headers or " +
				"handshake; a run's clients get idleTimeout; at least 1s",
			func(c *Config, v string) error { return setInterval(&c.Gateway.HeaderTimeout, v) },
		},
		{
			"gateway.attemptTimeout", "gateway-attempt-timeout", "10s", "time for one upstream to open a tunnel; at least 1s",
			func(c *Config, v string) error { return setInterval(&c.Gateway.AttemptTimeout, v) },
		},
		{
			"gateway.maxTunnelAge", "gateway-max-tunnel-age", "0", "age after which a tunnel is closed between two " +
				"requests, so that keep-alive clients change exits; 0 is unlimited, otherwise at least 1s",
			func(c *Config, v string) error { return setOptionalInterval(&c.Gateway.MaxTunnelAge, v) },
		},
		{
			"gateway.idleTimeout", "gateway-idle-timeout", "5m", "how long a connection may carry no data; at least 1s",
			func(c *Config, v string) error { return setInterval(&c.Gateway.IdleTimeout, v) },
		},
		{
			"gateway.sessionTimeout", "gateway-session-timeout", "30m", "how long an unused sticky id stays pinned; " +
				"at least 1s",
			func(c *Config, v string) error { return setInterval(&c.Gateway.SessionTimeout, v) },
		},
		{
			"gateway.wakeTimeout", "gateway-wake-timeout", "30s", "how long a request waits for a sleeping or starting " +
				"Pool; at least 1s",
			func(c *Config, v string) error { return setInterval(&c.Gateway.WakeTimeout, v) },
		},
		{
			"gateway.maxStale", "gateway-max-stale", "1h", "how long the last known proxies are used while Temporal " +
				"is unreachable; at least 1s",
			func(c *Config, v string) error { return setInterval(&c.Gateway.MaxStale, v) },
		},
		{
			"gateway.shutdownGrace", "gateway-shutdown-grace", "30s", "time for open tunnels to finish at shutdown; " +
				"at least 1s",
			func(c *Config, v string) error { return setInterval(&c.Gateway.ShutdownGrace, v) },
		},
	}
}

// setGatewayURL does not quote the text, which may hold a token.
func setGatewayURL(dst *string, text string) error {
	if setBaseURL(dst, text) != nil || strings.Count(*dst, "/") > len("//") {
		return errors.New("use only a scheme, host and port, such as https://gateway.example:8888")
	}
	return nil
}

// setOptionalInterval is setInterval, but also accepts 0.
func setOptionalInterval(dst *time.Duration, text string) error {
	d, ok := document.ParseDuration(text)
	isZero := ok && d == 0
	if text == "0" || isZero {
		*dst = 0
		return nil
	}
	return setInterval(dst, text)
}

func setRate(dst *float64, text string) error {
	rate, ok := siterule.ParseRate(text)
	if !ok || rate < 0 {
		return fmt.Errorf("%q is not a number of at least 0; %s", text, siterule.RateForms)
	}
	*dst = rate
	return nil
}

func setSources(dst *[]Source, text string) error {
	var sources []Source
	listed := map[netip.Prefix]bool{}
	for i, item := range strings.Split(text, ",") {
		if strings.TrimSpace(item) == "" {
			continue
		}
		source, err := parseSource(item)
		if err != nil {
			return fmt.Errorf("entry %d: %w", i+1, err)
		}
		if listed[source.Prefix] {
			return fmt.Errorf("%s is listed twice; give each network one token", source.Prefix)
		}
		sources, listed[source.Prefix] = append(sources, source), true
	}
	*dst = sources
	return nil
}

// parseSource never quotes the token name, because an operator may have pasted the token itself.
func parseSource(item string) (Source, error) {
	network, name, _ := strings.Cut(item, "=")
	network, name = strings.TrimSpace(network), strings.TrimSpace(name)
	if name == "" {
		return Source{}, errors.New("is not CIDR=TOKEN_NAME, such as 10.0.0.0/8=crawlers")
	}
	prefix, err := netip.ParsePrefix(network)
	switch {
	case err != nil || prefix.Addr().Is4In6():
		return Source{}, fmt.Errorf("%q is not a CIDR, such as 10.0.0.0/8 or 10.1.2.3/32", network)
	case prefix != prefix.Masked():
		return Source{}, fmt.Errorf("%q has host bits set; use %s for the network or %s/%d for the host",
			network, prefix.Masked(), prefix.Addr(), prefix.Addr().BitLen())
	default:
		return Source{Prefix: prefix, Token: name}, nil
	}
}
