package fleettest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// Gateway is a worker that can be started again on the same ports.
type Gateway struct {
	*Process // the latest run

	Roles   string // "gateway", unless the test changes it
	Args    []string
	Address string // host:port
	URL     string
	API     API // the gateway's own routes
	Metrics API

	env *Env
}

// NewGateway returns an unstarted gateway that may reach sites on loopback. It has NoLimits, unless args have
// --gateway-sites or --config.
func (e *Env) NewGateway(args ...string) *Gateway {
	e.T.Helper()
	port := Port(e.T)
	metricsPort := Port(e.T)
	common := []string{
		"--gateway-allow-private-targets", fmt.Sprint("--gateway-port=", port), fmt.Sprint("--metrics-port=", metricsPort),
	}
	if !slices.Contains(args, "--gateway-sites") && !slices.Contains(args, "--config") {
		common = append(common, "--gateway-sites", NoLimits)
	}
	return &Gateway{
		Roles:   "gateway",
		Args:    slices.Concat(args, common),
		Address: fmt.Sprint("127.0.0.1:", port),
		URL:     LocalURL(port),
		API:     NewAPI(e.T, LocalURL(port)),
		Metrics: NewAPI(e.T, LocalURL(metricsPort)).WithoutRetries(),
		env:     e,
	}
}

// StartGateway runs a new gateway, and waits until /readyz succeeds.
func (e *Env) StartGateway(args ...string) *Gateway {
	e.T.Helper()
	g := e.NewGateway(args...)
	g.Launch()
	g.WaitUntil(g.Metrics.Ready)
	return g
}

// Launch runs the gateway without waiting for it.
func (g *Gateway) Launch() {
	g.env.T.Helper()
	g.Process = Start(g.env.T, g.env.Command("egressfleet-worker", append([]string{"--role=" + g.Roles}, g.Args...)...))
}

// Start runs the gateway, waits until it logs that it is up, and returns it.
func (g *Gateway) Start() *Gateway {
	g.env.T.Helper()
	g.Launch()
	g.WaitUntil(func() bool { return strings.Contains(g.Log.String(), "egressfleet is up") })
	return g
}

// StartPeers starts gateways that list each other.
func StartPeers(gateways ...*Gateway) {
	var addresses []string
	for _, g := range gateways {
		addresses = append(addresses, g.Address)
	}
	for _, g := range gateways {
		g.Args = append(g.Args, "--gateway-peers", strings.Join(addresses, ","))
		g.Start()
	}
}

// WaitMetric waits until /metrics has a line, which is given without the prefix egressfleet_gateway_.
func (g *Gateway) WaitMetric(line string) {
	g.env.T.Helper()
	g.WaitUntil(func() bool {
		_, text := g.Metrics.Call(http.MethodGet, "/metrics", nil)
		return strings.Contains(string(text), "\negressfleet_gateway_"+line+"\n")
	})
}
