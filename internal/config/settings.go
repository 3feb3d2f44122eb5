package config

import (
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/stopsignal"
	"github.com/egressfleet/egressfleet/internal/policy/disruption"
)

// EnvPrefix is the prefix of all egressfleet environment variables.
const EnvPrefix = "EGRESSFLEET_"

// Variables that other packages read or name in errors.
const (
	EnvAPIPort         = EnvPrefix + "API_PORT"
	EnvGatewayPort     = EnvPrefix + "GATEWAY_PORT"
	EnvGatewayStateDir = EnvPrefix + "GATEWAY_STATE_DIR"
	EnvUpstreamsFormat = EnvPrefix + "GATEWAY_UPSTREAMS_FORMAT"
	EnvMetricsPort     = EnvPrefix + "METRICS_PORT"
	EnvTemporalPort    = EnvPrefix + "TEMPORAL_PORT"
	EnvTemporalKeyFile = EnvPrefix + "TEMPORAL_API_KEY_FILE"
	EnvUIPort          = EnvPrefix + "UI_PORT"
	EnvEchoPort        = EnvPrefix + "ECHO_PORT"
	EnvEchoCertificate = EnvPrefix + "ECHO_CERTIFICATE"
	EnvDevDir          = EnvPrefix + "DEV_DIR"
	// EnvAPIToken is the CLI's API token. Workers do not use it.
	EnvAPIToken = EnvPrefix + "API_TOKEN"
	// The CLI needs the same encryption keys as the worker.
	EnvCodecKeys    = EnvPrefix + "CODEC_KEYS"
	EnvCodecCurrent = EnvPrefix + "CODEC_CURRENT"
)

// The variables that "egressfleet run" gives its command.
const (
	EnvRun          = EnvPrefix + "RUN"     // "intercept" or "tunnel"
	EnvRunGateway   = EnvPrefix + "GATEWAY" // the proxy URL
	EnvRunCA        = EnvPrefix + "CA"      // the path of the CA's certificate
	EnvRunCAKeyHash = EnvPrefix + "CA_SPKI" // the hash of its key, as Chromium takes it
)

// setting defines one configuration key. Values from every source are strings until set parses
// them.
type setting struct {
	key  string // in the file: "api.port"
	flag string // "api-port"
	def  string
	help string
	set  func(c *Config, text string) error
}

// env returns the variable of a setting: EGRESSFLEET_API_PORT for "api.port".
func (s setting) env() string {
	var b strings.Builder
	inCapitals := false // URL is one word
	for _, r := range s.key {
		isCapital := r >= 'A' && r <= 'Z'
		switch {
		case r == '.':
			b.WriteByte('_')
		case isCapital && !inCapitals:
			b.WriteByte('_')
			b.WriteRune(r)
		default:
			b.WriteRune(r)
		}
		inCapitals = isCapital
	}
	return EnvPrefix + strings.ToUpper(b.String())
}

// settings returns all settings, sorted by key.
func settings() []setting {
	all := slices.Concat(
		apiSettings(), addressSettings(), processSettings(), capacitySettings(), deploymentSettings(), sweepSettings(),
		codecSettings(), feedbackSettings(), gatewaySettings(), gatewayLimitSettings(),
		sharingSettings(), identitySettings(), budgetSettings(),
		gatewayTimeoutSettings(), interceptSettings(), upstreamsSettings(), notifySettings(),
	)
	slices.SortFunc(all, func(a, b setting) int { return strings.Compare(a.key, b.key) })
	return all
}

func apiSettings() []setting {
	return []setting{
		{
			"api.host", "api-host", "127.0.0.1", "API listen address",
			func(c *Config, v string) error { return setNonEmpty(&c.API.Host, v) },
		},
		{
			"api.port", "api-port", "8080", "API port; 0 picks a free one",
			func(c *Config, v string) error { return setPort(&c.API.Port, v) },
		},
		{
			"api.tls.certificate", "api-tls-certificate", "", "PEM certificate chain for the API, " +
				"reloaded on change; unset serves plain HTTP",
			func(c *Config, v string) error { c.API.TLS.Certificate = v; return nil },
		},
		{
			"api.tls.key", "api-tls-key", "", "PEM private key for api.tls.certificate",
			func(c *Config, v string) error { c.API.TLS.Key = v; return nil },
		},
		{
			"api.tokensFile", "api-tokens-file", "", "file of API tokens and their permissions, reloaded on change; " +
				"unset admits only this Unix user and requires a loopback api.host and gateway.host",
			func(c *Config, v string) error { c.API.TokensFile = v; return nil },
		},
	}
}

func addressSettings() []setting {
	return []setting{
		{
			"echo.certificate", "echo-certificate", "", "file to which the api role writes the echo server's certificate, " +
				"for worker and outside roles in other processes",
			func(c *Config, v string) error { c.Echo.Certificate = v; return nil },
		},
		{
			"echo.port", "echo-port", "8443", "loopback port of the echo server, the health target for local proxies; " +
				"0 picks a free one",
			func(c *Config, v string) error { return setPort(&c.Echo.Port, v) },
		},
		{
			"metrics.host", "metrics-host", "127.0.0.1", "listen address for /metrics, /healthz and /readyz",
			func(c *Config, v string) error { return setNonEmpty(&c.Metrics.Host, v) },
		},
		{
			"metrics.port", "metrics-port", "9464", "metrics port; 0 picks a free one",
			func(c *Config, v string) error { return setPort(&c.Metrics.Port, v) },
		},
		{
			"temporal.apiKeyFile", "temporal-api-key-file", "", "file with the Temporal API key, reloaded on change; " +
				"an alternative to TEMPORAL_API_KEY",
			func(c *Config, v string) error { c.Temporal.APIKeyFile = v; return nil },
		},
		{
			"temporal.host", "temporal-host", "127.0.0.1", "Temporal host, unless TEMPORAL_ADDRESS is set",
			func(c *Config, v string) error { return setNonEmpty(&c.Temporal.Host, v) },
		},
		{
			"temporal.namespace", "temporal-namespace", "default", "Temporal namespace, unless TEMPORAL_NAMESPACE is set",
			func(c *Config, v string) error { return setNonEmpty(&c.Temporal.Namespace, v) },
		},
		{
			"temporal.port", "temporal-port", "7233", "Temporal port, unless TEMPORAL_ADDRESS is set",
			func(c *Config, v string) error { return setPort(&c.Temporal.Port, v) },
		},
		{
			"temporal.ui", "temporal-ui", "", "URL of the Temporal Web UI for links on the status page, such as " +
				"http://127.0.0.1:8233",
			func(c *Config, v string) error { return setBaseURL(&c.Temporal.UI, v) },
		},
	}
}

func processSettings() []setting {
	return []setting{
		{
			"installation", "installation", "", "name of the installation, a DNS label, one per Temporal namespace; " +
				"required unless a gateway serves only an upstream list",
			func(c *Config, v string) error { return setLabel(&c.Installation, v) },
		},
		{
			"log.format", "log-format", FormatText, "log format: text or json",
			func(c *Config, v string) error { return setFormat(&c.Log.Format, v) },
		},
		{
			"log.level", "log-level", "info", "minimum log level: debug, info, warn or error; " +
				"debug-4 adds detail, debug-8 wire traffic",
			func(c *Config, v string) error { return setLevel(&c.Log.Level, v) },
		},
		{
			"health.target", "health-target", "", "host or host:port that health probes reach through non-local " +
				"proxies and the gateway's list entries; spec.healthCheck.target overrides it",
			func(c *Config, v string) error { c.Health.Target = v; return nil },
		},
		{
			"health.fallbackTarget", "health-fallback-target", "", "host or host:port that health probes and " +
				"sourceRanges auto use while health.target is down; choose one that is hosted elsewhere",
			func(c *Config, v string) error { c.Health.FallbackTarget = v; return nil },
		},
		{
			"providersFile", "providers-file", "", "file that lists the providers, reloaded on change; " +
				"required by the worker role, displayed by the api role",
			func(c *Config, v string) error { c.ProvidersFile = v; return nil },
		},
		{
			"roles", "role", "api,worker", "roles to run: worker, api, gateway, or outside (checks for open proxies " +
				"from an unauthorised network; excludes worker)",
			func(c *Config, v string) error { return setRoles(&c.Roles, v) },
		},
		{
			"steadyPoll", "steady-poll", auto, "how often each proxy polls its running instance, in addition to the " +
				"drift sweep; at least 1s. auto is 6h, or 1h if drift.interval is over 30m",
			func(c *Config, v string) error { return setSteadyPoll(&c.SteadyPoll, v) },
		},
		{
			"secretsDir", "secrets-dir", "", "directory of mounted secrets, laid out as NAME/KEY",
			func(c *Config, v string) error { c.SecretsDir = v; return nil },
		},
	}
}

func capacitySettings() []setting {
	const autoHelp = "; auto scales with the memory limit, up to "
	return []setting{
		{
			"maxConcurrentActivities", "max-concurrent-activities", auto, "concurrent activities" + autoHelp + "200",
			func(c *Config, v string) error { return setCount(&c.MaxConcurrentActivities, v, 1) },
		},
		// The SDK rejects 1, which would starve the sticky queue.
		{
			"maxConcurrentWorkflowTasks", "max-concurrent-workflow-tasks", auto, "concurrent workflow tasks, at least 2" +
				autoHelp + "200",
			func(c *Config, v string) error { return setCount(&c.MaxConcurrentWorkflowTasks, v, 2) },
		},
		{
			"stickyCacheSize", "sticky-cache-size", auto, "number of workflows cached in memory" +
				autoHelp + "2000",
			func(c *Config, v string) error { return setCount(&c.StickyCacheSize, v, 1) },
		},
	}
}

func deploymentSettings() []setting {
	return []setting{
		{
			"deployment.build", "deployment-build", "", "build ID within deployment.name, such as the " +
				"image tag: letters, digits, \"_\", \".\" and \"-\"",
			func(c *Config, v string) error {
				return setMatching(&c.Deployment.BuildID, v, buildIDPattern, "1 to 63 letters, digits, \"_\", \".\" and \"-\"")
			},
		},
		{
			"deployment.name", "deployment-name", "", "Temporal Worker Deployment, a DNS label; the worker " +
				"is idle until its version is made current; unset disables versioning",
			func(c *Config, v string) error {
				return setMatching(&c.Deployment.Name, v, dnsLabel, "a DNS label, such as \"fleet\"")
			},
		},
	}
}

// sweepSettings configures the scheduled workflows. Schedules are shared, so the last worker to
// start sets their intervals.
func sweepSettings() []setting {
	return []setting{
		{
			"check.interval", "check-interval", "2m", "interval between provider checks; at least 1s",
			func(c *Config, v string) error { return setInterval(&c.Intervals.Check, v) },
		},
		{
			"disruption.budget", "disruption-budget", "10%", "how many of a provider's proxies are replaced at once for " +
				"bad health, feedback or a changed secret; a count or a percentage",
			func(c *Config, v string) (err error) { c.Disruption, err = disruption.ParseSize(v); return err },
		},
		{
			"drift.interval", "drift-interval", "2m", "interval between drift sweeps; at least 1s",
			func(c *Config, v string) error { return setInterval(&c.Intervals.Drift, v) },
		},
		{
			"gc.interval", "gc-interval", "10m", "interval between orphan collections; at least 1s",
			func(c *Config, v string) error { return setInterval(&c.Intervals.GC, v) },
		},
	}
}

func codecSettings() []setting {
	return []setting{
		{
			"codec.current", "codec-current", "", "file name of the key to encrypt with; defaults to the last in sort order",
			func(c *Config, v string) error { c.Codec.Current = v; return nil },
		},
		{
			"codec.keys", "codec-keys", "", "directory of payload encryption keys, one per file; " +
				"unset disables encryption",
			func(c *Config, v string) error { c.Codec.Keys = v; return nil },
		},
		{
			"codec.origins", "codec-origins", "", "comma-separated Web UI origins allowed to call the codec endpoint",
			func(c *Config, v string) error { return setOrigins(&c.Codec.Origins, v) },
		},
		{
			"codec.tokensFile", "codec-tokens-file", "", "file of SHA-256 token hashes for the codec endpoint; " +
				"unset disables the endpoint",
			func(c *Config, v string) error { c.Codec.TokensFile = v; return nil },
		},
	}
}

// otherVariables returns the variables that only the CLI reads.
func otherVariables() []string {
	return []string{
		EnvAPIToken, EnvDevDir, EnvUIPort, EnvRun, EnvRunGateway, EnvRunCA, EnvRunCAKeyHash, stopsignal.Variable,
	}
}
