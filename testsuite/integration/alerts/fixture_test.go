//go:build tools

package alerts_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	prometheus "github.com/prometheus/client_golang/api"
	promapi "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
	sdk "go.temporal.io/sdk/client"
	"sigs.k8s.io/yaml"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const installation = "alerts"

// fixture is a fleet with one process per role, and a Prometheus that scrapes them.
type fixture struct {
	*fleettest.Env
	server       *devserver.Process
	temporal     sdk.Client
	fleet        *fleet.Client
	cloud, other *gcefake.Server
	metricsPorts []int
	gateway      gatewayFixture
	prometheus   promapi.API
	workerRole   *fleettest.Process
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{
		Env: fleettest.New(t), cloud: gcefake.Start(t, gcefake.Options{}), other: gcefake.Start(t, gcefake.Options{}),
	}
	f.server = f.StartPersistentTemporal()
	f.temporal = f.DialTemporal()
	f.fleet = fleet.New(f.temporal, installation)
	f.writeProviders()
	f.metricsPorts = []int{fleettest.Port(t), f.MetricsPort, fleettest.Port(t)}
	f.startRole("api", f.metricsPorts[0])
	f.workerRole = f.startRole("worker", f.metricsPorts[1])
	f.startRole("outside", f.metricsPorts[2])
	f.startGateway()
	f.startPrometheus()
	f.SetRunbookVars()
	f.Setenv("PROVIDER", "gcp")
	f.Setenv("WORKFLOW", unknownWorkflow)
	return f
}

func (f *fixture) writeProviders() {
	gcp := func(name string, s *gcefake.Server) string {
		return "- {name: " + name + ", type: gcp, gcp: {project: " + gcefake.CapturedProject +
			", zones: [us-central1-a, us-central1-b, us-central1-c], endpoint: \"" + s.URL +
			"\", insecureNoAuthentication: true}}\n"
	}
	f.Write("providers.yaml", "providers:\n- {name: local, type: local, local: {dir: "+
		f.Path("instances")+"}}\n"+gcp("gcp", f.cloud)+gcp("other", f.other))
}

// startRole starts a process with a single role and waits until it is ready.
func (f *fixture) startRole(role string, metricsPort int) *fleettest.Process {
	f.Write(role+".yaml", fmt.Sprintf(`installation: %s
roles: [%s]
providersFile: %s
metrics: {port: %d}
api: {port: %d}
echo: {port: %d, certificate: %s}
health: {target: "127.0.0.1:%d"}
drift: {interval: 10s}
check: {interval: 5s}
`, installation, role, f.Path("providers.yaml"), metricsPort, f.APIPort, f.EchoPort, f.Path("echo.pem"), f.EchoPort))
	process := f.LaunchWorker(role + ".yaml")
	process.WaitUntil(fleettest.NewAPI(f.T, fleettest.LocalURL(metricsPort)).Ready)
	return process
}

// startPrometheus starts Prometheus and waits until it scrapes every process.
func (f *fixture) startPrometheus() {
	f.Write("rules.yaml", f.immediateRules())
	targets := make([]string, len(f.metricsPorts))
	for i, p := range f.metricsPorts {
		targets[i] = fmt.Sprintf("'127.0.0.1:%d'", p)
	}
	f.Write("prometheus.yml", "global: {scrape_interval: 1s, evaluation_interval: 1s}\nrule_files: [rules.yaml]\n"+
		"scrape_configs: [{job_name: egressfleet, static_configs: [{targets: ["+strings.Join(targets, ", ")+"]}]}]\n")
	address := fmt.Sprintf("127.0.0.1:%d", fleettest.Port(f.T))
	fleettest.Start(f.T, exec.Command("prometheus", "--config.file", f.Path("prometheus.yml"),
		"--storage.tsdb.path", f.Path("tsdb"), "--web.listen-address", address))
	client, err := prometheus.NewClient(prometheus.Config{Address: "http://" + address})
	require.NoError(f.T, err)
	f.prometheus = promapi.NewAPI(client)
	fleettest.Eventually(f.T, func() bool {
		found, err := f.query(`up == 1`)
		return err == nil && len(found) == len(f.metricsPorts)
	}, "Prometheus sees every process")
}

// immediateRules returns the shipped rules with their "for" delays removed.
func (f *fixture) immediateRules() string {
	var all rules
	readYAML(f.T, rulesFile, &all)
	for i := range all.Groups[0].Rules {
		all.Groups[0].Rules[i].For = "0s"
	}
	text, err := yaml.Marshal(all)
	require.NoError(f.T, err)
	return string(text)
}

// query runs an instant query.
func (f *fixture) query(expr string) (model.Vector, error) {
	ctx, cancel := context.WithTimeout(f.T.Context(), 10*time.Second)
	defer cancel()
	value, _, _, err := f.prometheus.Query(ctx, expr, time.Now())
	if err != nil {
		return nil, err
	}
	found, ok := value.(model.Vector)
	if !ok {
		return nil, fmt.Errorf("%s: got a %s, want a vector", expr, value.Type())
	}
	return found, nil
}

// create creates a proxy. extraSpec is empty or holds JSON members after a leading comma.
func (f *fixture) create(name, provider, extraSpec string) {
	f.T.Helper()
	body := fmt.Sprintf(`{"spec": {"provider": %q, "port": 3128%s}}`, provider, extraSpec)
	f.Expect(http.StatusCreated, http.MethodPut, fleettest.ProxyPath(name), json.RawMessage(body))
}

// phase returns "" for a deleted proxy.
func (f *fixture) phase(name string) string {
	p, err := f.fleet.Get(f.T.Context(), "default", name)
	if err != nil {
		return ""
	}
	return string(p.Status.Phase)
}

func (f *fixture) waitPhase(name, phase string) {
	f.T.Helper()
	fleettest.Eventually(f.T, func() bool { return f.phase(name) == phase }, "%s becomes %q", name, phase)
}
