package gateway

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

// metrics holds the gateway's collectors. All label values come from fixed sets.
type metrics struct {
	requests, refusals        *prometheus.CounterVec
	sent, received            prometheus.Counter
	failovers, ejections      prometheus.Counter
	avoidances                prometheus.Counter
	pauses, bans              prometheus.Counter
	tunnelsClosed, tunnelsCut *prometheus.CounterVec
	connections               prometheus.Gauge
	connectSeconds            prometheus.Histogram
	spares                    upstream.SpareMetrics
}

func newMetrics(opts Options) *metrics {
	factory := promauto.With(opts.Metrics)
	bytes := factory.NewCounterVec(prometheus.CounterOpts{
		Name: "egressfleet_gateway_bytes_total", Help: "Tunnel and body bytes sent to targets and received from them.",
	}, []string{"direction"})
	spares := factory.NewCounterVec(prometheus.CounterOpts{
		Name: "egressfleet_gateway_spares_total",
		Help: "Spare connections to exits, by how they ended: used, dead because the exit closed them, or unused.",
	}, []string{"result"})

	m := &metrics{
		spares: upstream.SpareMetrics{
			Open: factory.NewGauge(prometheus.GaugeOpts{
				Name: "egressfleet_gateway_spare_connections", Help: "Connections to exits that are kept ready.",
			}),
			Used: spares.WithLabelValues("used"), Dead: spares.WithLabelValues("dead"),
			Unused: spares.WithLabelValues("unused"),
		},
		sent: bytes.WithLabelValues("sent"), received: bytes.WithLabelValues("received"),
		requests: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_gateway_requests_total", Help: "Tunnels and HTTP requests, by protocol and result.",
		}, []string{"protocol", "result"}),
		refusals: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_gateway_refusals_total",
			Help: "Tunnels and HTTP requests that a rule did not allow: deny, sites, exits, robots or budget.",
		}, []string{"rule"}),
		failovers: factory.NewCounter(prometheus.CounterOpts{
			Name: "egressfleet_gateway_failovers_total", Help: "Attempts that followed a failed one.",
		}),
		ejections: factory.NewCounter(prometheus.CounterOpts{
			Name: "egressfleet_gateway_ejections_total", Help: "Upstreams taken out of rotation after a fault.",
		}),
		avoidances: factory.NewCounter(prometheus.CounterOpts{
			Name: "egressfleet_gateway_site_avoidances_total",
			Help: "Times that an upstream was left out for one site, which it kept failing while others reached it.",
		}),
		pauses: factory.NewCounter(prometheus.CounterOpts{
			Name: "egressfleet_gateway_site_pauses_total", Help: "Pauses that a site's rate limit began or extended.",
		}),
		bans: factory.NewCounter(prometheus.CounterOpts{
			Name: "egressfleet_gateway_site_bans_total", Help: "Exits that the gateway found banned by a site's banStatus.",
		}),
		tunnelsClosed: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_gateway_tunnels_closed_total", Help: "Tunnels that the gateway closed between requests.",
		}, []string{"reason"}),
		tunnelsCut: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "egressfleet_gateway_tunnels_cut_total",
			Help: "Tunnels that were still in use when they had to leave their exit, or at the end of the shutdown.",
		}, []string{"reason"}),
		connections: factory.NewGauge(prometheus.GaugeOpts{
			Name: "egressfleet_gateway_connections", Help: "Open client connections.",
		}),
		connectSeconds: factory.NewHistogram(prometheus.HistogramOpts{
			Name: "egressfleet_gateway_connect_seconds", Help: "Time to open a tunnel, including failovers.",
			Buckets: []float64{.005, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30},
		}),
	}

	for _, p := range []protocol{protocolConnect, protocolHTTP, protocolSOCKS, protocolIntercepted} {
		for _, r := range []proxyerr.Result{
			proxyerr.ResultOK, proxyerr.ResultBadRequest, proxyerr.ResultUnauthorized, proxyerr.ResultForbidden,
			proxyerr.ResultLimited, proxyerr.ResultNoUpstream,
			proxyerr.ResultUpstreamError, proxyerr.ResultTargetError, proxyerr.ResultCanceled, proxyerr.ResultChallenged,
		} {
			m.requests.WithLabelValues(string(p), string(r))
		}
	}
	for _, rule := range []v1.Rule{v1.RuleDeny, v1.RuleSites, v1.RuleExits, v1.RuleRobots, v1.RuleBudget} {
		m.refusals.WithLabelValues(string(rule))
	}

	if opts.List != nil && opts.Metrics != nil {
		opts.Metrics.MustRegister(opts.List)
	}
	if opts.View != nil {
		registerViewGauges(factory, opts.View)
	}
	return m
}

func registerSelectionGauges(factory promauto.Factory, b *balancer.Balancer) {
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "egressfleet_gateway_sessions", Help: "Pinned sticky ids.",
	}, func() float64 { return float64(b.SessionCount()) })
	for state, ejected := range map[string]bool{"ready": false, "ejected": true} {
		factory.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "egressfleet_gateway_upstreams", Help: "Upstreams known to this gateway, by state.",
			ConstLabels: prometheus.Labels{"state": state},
		}, func() (n float64) {
			for _, m := range b.Candidates() {
				if m.IsEjected() == ejected {
					n++
				}
			}
			return n
		})
	}
}

// registerCrawlMetrics reads the sources of Statistics, so that Prometheus and "egressfleet top" agree.
func (g *Gateway) registerCrawlMetrics(factory promauto.Factory) {
	for _, outcome := range sitestats.Failures() {
		factory.NewCounterFunc(prometheus.CounterOpts{
			Name:        "egressfleet_gateway_failures_total",
			Help:        "Failed attempts by cause, as in the statistics. A site's 403, 429 or 5xx is a failure.",
			ConstLabels: prometheus.Labels{"cause": outcome.Cause()},
		}, func() float64 { return float64(g.stats.Added(outcome)) })
	}
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "egressfleet_gateway_paused_sites", Help: "Sites that are paused because they asked for fewer requests.",
	}, func() float64 { return float64(len(g.pausedSites(access.Everything()))) })
}

func registerViewGauges(factory promauto.Factory, view balancer.View) {
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "egressfleet_gateway_view_age_seconds", Help: "Age of the gateway's list of fleet proxies.",
	}, func() float64 {
		state, _ := view.Current()
		return state.Age.Seconds()
	})
	factory.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "egressfleet_gateway_view_stale", Help: "1 if the gateway cannot load or refresh its list of fleet proxies.",
	}, func() float64 {
		if state, ok := view.Current(); ok && !state.Stale {
			return 0
		}
		return 1
	})
}

func (m *metrics) countBytes(sent, received int64) {
	m.sent.Add(float64(sent))
	m.received.Add(float64(received))
}
