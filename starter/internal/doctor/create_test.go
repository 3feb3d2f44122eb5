package doctor_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/backend/trial"
	"github.com/egressfleet/egressfleet/starter/internal/doctor"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/cleanup"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

var steps = []string{
	"prepare", "create", "create again", "start", "request", "request without login", "delete", "nothing remains",
}

// backendVariable selects the one backend that onEachBackend tests in a child process.
const backendVariable = "EGRESSFLEET_TEST_BACKEND"

// onEachBackend tests the backends side by side, since their providers mostly wait. A fixture needs
// the working directory, so each gets its own process.
func onEachBackend(t *testing.T, test func(t *testing.T, providerType string)) {
	t.Helper()
	if providerType := os.Getenv(backendVariable); providerType != "" {
		test(t, providerType)
		return
	}
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	var running sync.WaitGroup
	for _, providerType := range providerTypes {
		running.Go(func() {
			cmd := exec.CommandContext(t.Context(), self, "-test.v", "-test.timeout=5m", "-test.run=^"+t.Name()+"$")
			cmd.Env = append(os.Environ(), backendVariable+"="+providerType)
			out, _ := cmd.CombinedOutput() // the output shows the result
			assert.Contains(t, string(out), "--- PASS: "+t.Name()+" ", "on %s:\n%s", providerType, out)
		})
	}
	running.Wait()
}

// currentStep returns a function that names the step that is running.
func (f *fixture) currentStep() func() string {
	done := 0
	f.options.OnStep = func(_ string, s doctor.Step) {
		if done = slices.Index(steps, s.Subject) + 1; s.Result != providers.FindingOK {
			done = max(done, slices.Index(steps, "delete"))
		}
	}
	return func() string { return steps[done] }
}

func fault(class providers.Class, op, text string) error {
	return providers.Wrap(class, op, "test", "", errors.New(text))
}

// changed alters the requests and results of a provider.
type changed struct {
	providers.Provider
	request  func(*providers.CreateRequest)
	instance func(*providers.Instance)
}

func (c changed) Unwrap() providers.Provider { return c.Provider }

func (c changed) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	if c.request != nil {
		c.request(&req)
	}
	return c.Provider.Create(ctx, req)
}

func (c changed) Get(ctx context.Context, id string) (*providers.Instance, error) {
	i, err := c.Provider.Get(ctx, id)
	if err == nil && c.instance != nil {
		c.instance(i)
	}
	return i, err
}

func (f *fixture) change(c changed) {
	f.decorate = func(p providers.Provider) providers.Provider { c.Provider = p; return c }
}

func TestCreate_PassesBesideAFleetAndLeavesItAlone(t *testing.T) {
	onEachBackend(t, func(t *testing.T, providerType string) {
		f := newFixture(t, providerType)
		cfg, err := settings.LoadFolder(os.Environ())
		require.NoError(t, err)
		entries, err := registry.LoadFile("providers.yaml")
		require.NoError(t, err)
		set, err := registry.Build(t.Context(),
			registry.Options{Installation: cfg.Installation, Entries: entries, Factories: all.Factories()})
		require.NoError(t, err)
		defer set.Close()
		fleet, _ := set.Lookup(providerType)
		_, err = fleet.Create(t.Context(), providers.CreateRequest{
			Name: providers.NameFromUID("u"), UID: "u", Installation: cfg.Installation, Owner: "default/a", Port: 3128,
		})
		require.NoError(t, err)
		before := f.resources()
		f.options.OnStep = func(_ string, s doctor.Step) {
			if s.Subject == "request" {
				listed, err := fleet.ListByTag(t.Context())
				require.NoError(t, err)
				require.Len(t, listed, 1, "GC and up must not see the test instance")
				require.Greater(t, len(f.resources()), len(before))
			}
		}

		test := f.create(t.Context())
		f.requireSteps(test)
		require.Len(t, test.Steps, len(steps))
		require.ElementsMatch(t, before, f.resources())
		require.NoFileExists(t, recordFile)
	})
}

func TestCreate_CleansUpAfterAnErrorAtEachStep(t *testing.T) {
	onEachBackend(t, func(t *testing.T, providerType string) {
		for _, step := range []string{"prepare", "create", "create again", "start", "delete", "nothing remains"} {
			t.Run(step, func(t *testing.T) {
				f := newFixture(t, providerType)
				current := f.currentStep()
				f.hook(func(op string, call func() error) error {
					if current() == step {
						return fault(providers.ErrPermanent, op, "denied")
					}
					return call()
				})
				cleanupFails := step == "delete" || step == "nothing remains"
				if cleanupFails {
					f.patience = time.Nanosecond
				}
				require.Contains(t, f.requireSteps(f.create(t.Context()), step+": failed"), "denied")
				if cleanupFails {
					require.FileExists(t, recordFile)
					f.patience = time.Minute
					require.Regexp(t, "earlier test: (deleted|nothing is left of) the test instance",
						f.findings(f.check(), providers.FindingOK))
				}
				f.requireNothingLeft()
			})
		}
	})
}

func TestCreate_FailsOnAWrongProxy(t *testing.T) {
	onEachBackend(t, func(t *testing.T, providerType string) {
		t.Run("another login", func(t *testing.T) {
			f := newFixture(t, providerType)
			f.change(changed{request: func(r *providers.CreateRequest) {
				r.CloudInit = []byte(strings.Replace(string(r.CloudInit), r.Login.Password, "other", 1))
				r.Login.Password = "other"
			}})
			require.Contains(t, f.requireSteps(f.create(t.Context()), "request: failed"), "407")
			f.requireNothingLeft()
		})
		t.Run("open", func(t *testing.T) {
			f := newFixture(t, providerType)
			f.change(changed{request: func(r *providers.CreateRequest) {
				r.CloudInit = []byte(strings.Replace(string(r.CloudInit), "http_access deny !logged_in", "", 1))
				r.Login = providers.Login{}
			}})
			require.Contains(t, f.requireSteps(f.create(t.Context()), "request without login: failed"), "serves anyone")
			f.requireNothingLeft()
		})
	})
}

func TestCreate_GivesUpOnAnInstanceThatDoesNotComeUp(t *testing.T) {
	for name, c := range map[string]struct {
		deadline, step, text string
		instance             func(*providers.Instance)
	}{
		"stopped": {"{}", "start", "is Stopped: blocked", func(i *providers.Instance) {
			i.State, i.Reason = providers.StateStopped, "blocked"
		}},
		"slow": {"{provisioning: 1s}", "start", "still Provisioning", func(i *providers.Instance) {
			i.State = providers.StateProvisioning
		}},
		"no proxy": {"{firstHealthy: 1s}", "request", "nothing listens", func(i *providers.Instance) {
			i.IP = "127.0.0.2"
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, "local")
			f.addToSpec("deadlines: " + c.deadline)
			f.change(changed{instance: c.instance})
			require.Contains(t, f.requireSteps(f.create(t.Context()), c.step+": failed"), c.text)
			f.requireNothingLeft()
		})
	}
}

func TestCreate_RemovesTheFirewallOfARefusedInstance(t *testing.T) {
	for _, providerType := range []string{"aws", "hetzner", "digitalocean", "gcp"} {
		t.Run(providerType, func(t *testing.T) {
			f := newFixture(t, providerType)
			f.sellOut()
			before := f.resources()
			test := f.create(t.Context())
			refused := test.Steps[len(test.Steps)-3]
			var earlier []string
			if providerType == "gcp" { // which accepts each create first
				earlier = slices.Repeat([]string{refused.Subject + ": warning"}, 3)
			}
			f.requireSteps(test, append(earlier, refused.Subject+": failed")...)
			require.Contains(t, refused.Fix, "quota")
			require.ElementsMatch(t, before, f.resources())
			require.NoFileExists(t, recordFile)
		})
	}
}

func TestCreate_RemovesTheFirewallWhenGCERejectsTheInsert(t *testing.T) {
	f := newFixture(t, "gcp")
	f.patience = 10 * time.Second
	defer f.gce.Forbid("compute.instances.create")()
	f.requireSteps(f.create(t.Context()), "create: failed")
	f.requireNothingLeft()
}

func TestCreate_NeedsOnlyTheFleetsRoleOnKubernetes(t *testing.T) {
	f := newFixture(t, "local")
	cfg, err := settings.LoadFolder(os.Environ())
	require.NoError(t, err)
	cluster := kubeapi.New(t, kubeapi.Rules(t, filepath.Join(packageDir, "../../../deploy/kubernetes/rbac.yaml"),
		cfg.Installation))
	cluster.WriteKubeconfig(t, "kubeconfig", kubeapi.Token)
	f.write("providers.yaml", "providers: [{name: kubernetes, type: kubernetes, kubernetes: "+
		"{kubeconfig: kubeconfig, namespace: egress, clusterRanges: [10.244.0.0/16]}}]")
	f.edit("pool.yaml", "provider: local", "provider: kubernetes")
	f.change(changed{instance: func(i *providers.Instance) {
		require.Equal(t, cfg.Installation, i.Installation)
		require.Empty(t, i.Owner, "GC keeps an instance without an owner, and up ignores it")
		i.State = providers.StateStopped // the fake runs no proxy
	}})
	f.requireSteps(f.create(t.Context()), "start: failed")
	require.Empty(t, cluster.Pods(t))
	f.requireNothingLeft()
}

func TestCreate_ReportsAndDeletesADuplicate(t *testing.T) {
	f := newFixture(t, "hetzner")
	n := 0
	f.change(changed{request: func(r *providers.CreateRequest) { n++; r.Name = fmt.Sprint("proxy-", n) }})
	require.Contains(t, f.requireSteps(f.create(t.Context()), "create again: failed"), "the two creates returned")
	f.requireNothingLeft()
}

func TestCreate_RetriesALostResponse(t *testing.T) {
	f := newFixture(t, "aws")
	lost := map[string]bool{providers.OpDelete: true}
	f.hook(func(op string, call func() error) error {
		if err := call(); lost[op] {
			return err
		}
		lost[op] = true
		return fault(providers.ErrTransient, op, "connection reset")
	})
	f.requireSteps(f.create(t.Context()))
	f.requireNothingLeft()
}

func TestCreate_CleansUpAfterAnInterruptAtEachStep(t *testing.T) {
	onEachBackend(t, func(t *testing.T, providerType string) {
		for i, step := range steps {
			t.Run(step, func(t *testing.T) {
				f := newFixture(t, providerType)
				ctx, interrupt := context.WithCancel(t.Context())
				defer interrupt()
				f.options.Progress = func(text string) {
					if text == providerType+": "+step && step != "create" {
						interrupt()
					}
				}
				f.hook(func(op string, call func() error) error {
					if err := call(); op != providers.OpCreate || step != "create" {
						return err
					}
					interrupt() // the instance exists, and its ID is lost
					return providers.Wrap(providers.ErrTransient, op, "test", "", ctx.Err())
				})
				if test := f.create(ctx); i < slices.Index(steps, "delete") {
					f.requireSteps(test, step+": unknown")
				} else {
					f.requireSteps(test)
				}
				require.Error(t, ctx.Err())
				f.requireNothingLeft()
			})
		}
	})
}

// late completes a Create only after the caller has given up and listed the backend a few times.
type late struct {
	providers.Provider
	interrupt func()
	request   *providers.CreateRequest
	listings  int
}

func (l *late) Unwrap() providers.Provider { return l.Provider }

func (l *late) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	l.request, l.listings = &req, 0
	l.interrupt()
	return "", providers.Wrap(providers.ErrTransient, providers.OpCreate, "test", "", ctx.Err())
}

func (l *late) Inventory(ctx context.Context) (providers.Inventory, error) {
	if l.listings++; l.listings == 4 {
		if _, err := l.Provider.Create(ctx, *l.request); err != nil {
			return providers.Inventory{}, err
		}
	}
	listed, err := l.ListByTag(ctx)
	return providers.Inventory{Instances: listed}, err
}

func TestCreate_DeletesAnInstanceThatAppearsAfterTheInterrupt(t *testing.T) {
	f := newFixture(t, "hetzner")
	ctx, interrupt := context.WithCancel(t.Context())
	f.decorate = func(p providers.Provider) providers.Provider { return &late{Provider: p, interrupt: interrupt} }
	test := f.create(ctx)
	f.requireSteps(test, "create: unknown")
	require.Equal(t, "the instance is gone", test.Steps[2].Message)
	f.requireNothingLeft()
}

// refusedAfterLoss loses the response to its first Create, which completes late, and refuses the next.
type refusedAfterLoss struct{ late }

func (r *refusedAfterLoss) Create(_ context.Context, req providers.CreateRequest) (string, error) {
	if r.request != nil {
		return "", fault(providers.ErrPermanent, providers.OpCreate, "forbidden")
	}
	r.request, r.listings = &req, 0
	return "", fault(providers.ErrTransient, providers.OpCreate, "connection reset")
}

func TestCreate_WaitsForALostCreateAfterARefusal(t *testing.T) {
	f := newFixture(t, "hetzner")
	f.decorate = func(p providers.Provider) providers.Provider { return &refusedAfterLoss{late{Provider: p}} }
	test := f.create(t.Context())
	f.requireSteps(test, "create: failed")
	require.Equal(t, "the instance is gone", test.Steps[2].Message)
	f.requireNothingLeft()
}

func TestCreate_CreatesNothingWithoutARecord(t *testing.T) {
	f := newFixture(t, "hetzner")
	require.NoError(t, os.Mkdir(recordFile+".tmp", 0o700))
	require.Contains(t, f.requireSteps(f.create(t.Context()), "create: failed"), "without a record")
	f.requireNothingLeft()
}

func TestCreate_ReportsAFirewallThatStays(t *testing.T) {
	f := newFixture(t, "hetzner")
	f.patience = time.Nanosecond
	restore := f.hetzner.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete && strings.Contains(r.URL.Path, "/firewalls/") {
			http.Error(w, "", http.StatusForbidden)
			return
		}
		f.hetzner.Faults.Next.ServeHTTP(w, r)
	})
	require.Contains(t, f.requireSteps(f.create(t.Context()), "nothing remains: failed"), "still there: firewall")
	restore()
	f.check()
	f.requireNothingLeft()
}

func TestCreate_DeletesByIDWhenTheListingFails(t *testing.T) {
	f := newFixture(t, "hetzner")
	f.options.OnStep = func(_ string, s doctor.Step) {
		if s.Subject != "request without login" {
			return
		}
		t.Cleanup(f.hetzner.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/v1/servers" {
				f.hetzner.Faults.Next.ServeHTTP(w, r)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, `{"error": {"code": "forbidden", "message": "no"}}`)
		}))
	}
	f.requireSteps(f.create(t.Context()), "delete: failed")
	require.Empty(t, f.hetzner.Running())
	require.FileExists(t, recordFile)
}

func TestCreate_ExcludesASecondDoctorAndDown(t *testing.T) {
	f := newFixture(t, "hetzner")
	f.options.OnStep = func(_ string, s doctor.Step) {
		if s.Subject != "start" {
			return
		}
		second := f.check()
		require.Regexp(t, `earlier test: another "egressfleet doctor" is testing`,
			f.findings(second, providers.FindingWarning))
		require.ErrorIs(t, second.Create(t.Context(), t.Context()), trial.ErrRunning)
		require.ErrorIs(t, cleanup.Down(t.Context(), downOptions(), io.Discard), trial.ErrRunning)
	}
	f.requireSteps(f.create(t.Context()))
	f.requireNothingLeft()
}

func TestReport_HasNoSecretThatABackendEchoes(t *testing.T) {
	f := newFixture(t, "hetzner")
	const password = `pl"an\ted <pass word>&1`
	f.edit("secrets/proxy/cloud-init", f.login(), "crawler:"+password)
	f.write("secrets/proxy/login", "crawler:"+password)
	userData, token := f.read("secrets/proxy/cloud-init"), strings.TrimSpace(f.read(f.hetzner.TokenFile))
	_, key, found := strings.Cut(userData, "PRIVATE KEY-----\n")
	require.True(t, found)
	key = strings.Fields(key)[0]
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	planted := []string{
		password, fmt.Sprintf("%q", password), encode(f.login()), token, token[:30], strings.TrimSpace(f.read("token")),
		key, encode(userData)[40:100], "auth_param basic realm proxy",
	}
	echo := "echo: " + strings.Join(planted, " | ") + " | Bearer ya29.fetched-by-the-sdk https://me:in-a-url@host"
	var shown []string
	f.options.Progress = func(text string) { shown = append(shown, text) }
	f.hook(func(op string, call func() error) error {
		if op == providers.OpGet || op == providers.OpDelete {
			return fault(providers.ErrPermanent, op, echo)
		}
		return call()
	})
	f.requireSteps(f.create(t.Context()), "start: failed", "delete: failed")
	shown = append(shown, f.read(doctor.ReportFile), f.read(recordFile))
	defer f.hetzner.Reject(http.StatusForbidden, "forbidden", "echo: "+token+" | "+password)()
	shown = append(shown, f.findings(f.check(), providers.FindingFailed)...)

	text := strings.Join(shown, "\n")
	require.Contains(t, text, "echo: [redacted]")
	for _, secret := range append(planted, "pass word", "fetched-by", "in-a-url") {
		require.NotContains(t, text, secret)
	}
}

// hangingTarget makes the Pool request a server that never responds, and signals each connection.
func (f *fixture) hangingTarget() <-chan net.Conn {
	l, err := new(net.ListenConfig).Listen(f.Context(), "tcp", "127.0.0.1:0")
	require.NoError(f, err)
	f.Cleanup(func() { _ = l.Close() })
	f.addToSpec(fmt.Sprintf("healthCheck: {target: %q}", l.Addr()))
	connections := make(chan net.Conn, 1)
	go func() {
		if conn, err := l.Accept(); err == nil {
			connections <- conn
		}
	}()
	return connections
}

func TestCreate_IgnoresAZoneThatItCannotUse(t *testing.T) {
	f := newFixture(t, "gcp")
	f.gce.Zone("europe-west1-b").CutOff()
	f.requireSteps(f.create(t.Context()))
	f.requireNothingLeft()
}

func TestCreate_StartsOverAfterALateStockout(t *testing.T) {
	const again = "start: warning"
	for stockouts, want := range map[int][]string{1: {again}, 9: {again, again, again, "start: failed"}} {
		f := newFixture(t, "hetzner")
		f.hook(func(op string, call func() error) error {
			if op == providers.OpGet && f.hetzner.Running() != nil && stockouts > 0 {
				stockouts--
				return fault(providers.ErrQuotaExceeded, providers.OpCreate, "sold out")
			}
			return call()
		})
		require.Contains(t, f.requireSteps(f.create(t.Context()), want...), "sold out")
		f.requireNothingLeft()
	}
}
