package providertest_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/decorators"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

// pollsPerStep is the number of polls after which the fake advances an instance.
const pollsPerStep = 3

// maxCloudInit is the fake's limit in bytes. It is below the suite's largest payload.
const maxCloudInit = 16 << 10

// faultsOf unwraps p down to the fake.
func faultsOf(t *testing.T, p providers.Provider) *fake.Faults {
	t.Helper()
	f, ok := providers.As[*fake.Faults](p)
	require.True(t, ok)
	return f
}

// suite returns a Suite for the fake with every Lab hook set.
func suite(wrap func(*fake.Faults) providers.Provider, opts ...fake.Option) providertest.Suite {
	source, limit := &credentialSource{}, fake.WithMaxCloudInit(maxCloudInit)
	return providertest.Suite{
		Name: "lab", Installation: fake.DefaultInstallation, Poll: time.Millisecond, PromptWithin: time.Minute,
		Checker: true, Inventory: true, ListsState: true,
		Secrets: []string{secret},
		New: func(t *testing.T) providers.Provider {
			return wrap(fake.WithFaults(fake.New("lab", append(opts, limit, source.option(t, opts))...)))
		},
		Lab: lab(wrap, source),
	}
}

// plant adds an unmarked instance and one from another installation.
func plant(t *testing.T, p providers.Provider) []string {
	f := faultsOf(t, p)
	unmarked, foreign := fake.ID("bare"), fake.ID("theirs")
	if f.Profile().PrimaryKey == providers.KeyAllocated {
		unmarked, foreign = "mem/7-bare", "mem/8-theirs"
	}
	f.Plant(providers.Instance{ID: unmarked, State: providers.StateRunning, IP: "127.9.0.1"})
	f.Plant(providers.Instance{
		ID: foreign, UID: "u", Installation: "prod", State: providers.StateRunning, IP: "127.9.0.2",
	})
	return []string{unmarked, foreign}
}

func lab(wrap func(*fake.Faults) providers.Provider, source *credentialSource) providertest.Lab {
	return providertest.Lab{
		Reopen: func(t *testing.T, p providers.Provider) providers.Provider {
			return wrap(fake.WithFaults(faultsOf(t, p).Reopen()))
		},
		Neighbour: func(t *testing.T, p providers.Provider, installation string) providers.Provider {
			other := faultsOf(t, p).Reopen()
			fake.WithInstallation(installation)(other)
			return wrap(fake.WithFaults(other))
		},
		Plant: plant, Squat: squat, Orphan: orphan,
		Leftovers: func(t *testing.T, p providers.Provider, uid string) (resources []string) {
			return faultsOf(t, p).Resources(providers.NameFromUID(uid))
		},
		Delivered: delivered, MaxCloudInit: maxCloudInit, Backend: observeContexts,
		Unprepare: func(t *testing.T, p providers.Provider) func() { return faultsOf(t, p).Unprepare("image a on host b") },

		Break:   func(t *testing.T, p providers.Provider) func() { return faultsOf(t, p).CutOff() },
		Stall:   func(t *testing.T, p providers.Provider) func() { return faultsOf(t, p).Stall() },
		HalfWay: halfWay(crash),
		Part: &providertest.Part{
			Name:  fake.Elsewhere,
			Place: func(req *providers.CreateRequest) { req.Placement.Zone = fake.Elsewhere },
			Cut:   func(t *testing.T, p providers.Provider) func() { return faultsOf(t, p).CutOff(fake.Elsewhere) },
		},
		Mount:    source.mount,
		Refuse:   func(t *testing.T, p providers.Provider) func() { return faultsOf(t, p).Deny() },
		Exhaust:  func(t *testing.T, p providers.Provider) func() { return faultsOf(t, p).Exhaust() },
		Confuse:  func(t *testing.T, p providers.Provider) func() { return faultsOf(t, p).Confuse() },
		Silence:  func(t *testing.T, p providers.Provider) func() { return faultsOf(t, p).Silence() },
		Lag:      func(t *testing.T, p providers.Provider) func() { return faultsOf(t, p).Lag(5) },
		Throttle: throttle, DeleteBetweenPages: deleteDuringList,
		FailLate: func(t *testing.T, p providers.Provider, class providers.Class) {
			faultsOf(t, p).FailCreate(class, "the task failed")
		},
		Lock: func(t *testing.T, p providers.Provider, id string) func() { return faultsOf(t, p).Lock(id) },
		PowerOff: func(t *testing.T, p providers.Provider, id string) {
			faultsOf(t, p).SetState(id, providers.StateStopped)
		},
		Odd: func(t *testing.T, p providers.Provider, id string) { faultsOf(t, p).SetState(id, "WEIRD") },
	}
}

func throttle(t *testing.T, p providers.Provider) func() {
	f := faultsOf(t, p)
	f.Before(providers.OpCreate, func(context.Context) error {
		cause := providers.WithRetryAfter(errors.New("too many requests"), time.Second)
		return &providers.Error{Class: providers.ErrQuotaExceeded, Err: cause}
	})
	return func() { f.Before(providers.OpCreate, nil) }
}

// deleteDuringList removes all of ids during a listing, since the fake has only one page.
func deleteDuringList(t *testing.T, p providers.Provider, ids []string) func() {
	f := faultsOf(t, p)
	f.Before(providers.OpList, func(context.Context) error {
		for _, id := range ids {
			f.Lose(id)
		}
		return nil
	})
	return func() { f.Before(providers.OpList, nil) }
}

// halfWay returns a Lab.HalfWay hook that interrupts Create after its first resource.
func halfWay(interrupt func() error) func(*testing.T, providers.Provider) func() {
	return func(t *testing.T, p providers.Provider) func() {
		f := faultsOf(t, p)
		return f.StopAfter(firstCreateCall(f), interrupt)
	}
}

// firstCreateCall returns the backend call after which Create is interrupted.
func firstCreateCall(f *fake.Faults) string {
	switch {
	case f.Profile().GCMark == providers.MarkWindow, f.Profile().SecondaryResources == providers.SecondaryNone:
		return "instances.insert"
	default:
		return "volumes.insert"
	}
}

func crash() error { panic("worker crashed") }

func loseConnection() error { return errors.New("connection lost") }

// secret is the prefix of every credential.
const secret = "hunter2"

// credentialSource supplies the fake's credential as a file, variable or workload identity.
type credentialSource struct {
	path       string // set for mounted files only
	token      atomic.Pointer[string]
	generation atomic.Int32
}

var errNoToken = errors.New("the identity endpoint has no token yet")

// option connects the source to the fake in the way its profile requires.
func (s *credentialSource) option(t *testing.T, opts []fake.Option) fake.Option {
	axis := fake.New("", opts...).Profile().Credentials
	if axis == providers.CredentialsMountedFiles {
		s.path = filepath.Join(t.TempDir(), "credential")
	}
	s.rotate(t)
	switch axis {
	case providers.CredentialsMountedFiles:
		return fake.WithCredentialFile(s.path)
	case providers.CredentialsEnvironment:
		return fake.WithEnviron("FAKE_TOKEN", func(string) (string, bool) {
			token, err := s.identity(t.Context())
			return token, err == nil
		})
	case providers.CredentialsWorkloadIdentity:
		return fake.WithCredential(s.identity)
	default:
		return fake.WithCredential(func(context.Context) (string, error) { return "", nil })
	}
}

func (s *credentialSource) identity(context.Context) (string, error) {
	if token := s.token.Load(); token != nil {
		return *token, nil
	}
	return "", errNoToken
}

// rotate installs and returns a new credential.
func (s *credentialSource) rotate(t *testing.T) string {
	token := secret + "-" + strconv.Itoa(int(s.generation.Add(1)))
	s.token.Store(&token)
	if s.path != "" {
		require.NoError(t, os.WriteFile(s.path, []byte("token: "+token+"\n"), 0o600))
	}
	return token
}

func (s *credentialSource) mount(t *testing.T, p providers.Provider, c providertest.Credential) {
	switch c {
	case providertest.CredentialMissing:
		s.token.Store(nil)
		if s.path != "" {
			require.NoError(t, os.Remove(s.path))
		}
	case providertest.CredentialUnreadable:
		require.NoError(t, os.WriteFile(s.path, []byte(secret), 0o600))
	case providertest.CredentialRotated:
		faultsOf(t, p).Accept(s.rotate(t))
	}
}

// squat plants an instance that lacks one mark. The fake has no managed mark, so clearing both
// the UID and the installation stands in for it.
func squat(t *testing.T, p providers.Provider, req providers.CreateRequest, missing string) {
	i := providers.Instance{
		ID: idOf(faultsOf(t, p), req.Name), State: providers.StateStopped, UID: req.UID, Installation: req.Installation,
	}
	switch missing {
	case providers.MarkUID:
		i.UID = ""
	case providers.MarkInstallation:
		i.Installation = ""
	case providers.MarkManaged:
		i.UID, i.Installation = "", ""
	}
	faultsOf(t, p).Plant(i)
}

// orphan plants an hour-old volume without an instance.
func orphan(t *testing.T, p providers.Provider, req providers.CreateRequest) {
	f := faultsOf(t, p)
	f.PlantVolume(providers.Leftover{
		ID: idOf(f, req.Name), Kind: "volume", UID: req.UID, Installation: req.Installation, Owner: req.Owner,
		CreatedAt: time.Now().Add(-time.Hour),
	})
}

// idOf returns a well-formed ID for name.
func idOf(f *fake.Faults, name string) string {
	if f.Profile().PrimaryKey == providers.KeyAllocated {
		return "mem/9-" + name
	}
	return fake.ID(name)
}

func delivered(t *testing.T, p providers.Provider, id string) []byte {
	found, err := p.Get(t.Context(), id)
	require.NoError(t, err)
	requests := faultsOf(t, p).Requests()
	i := slices.IndexFunc(requests, func(r providers.CreateRequest) bool { return r.UID == found.UID })
	require.GreaterOrEqual(t, i, 0)
	return requests[i].CloudInit
}

func observeContexts(t *testing.T, p providers.Provider, observe func(context.Context)) {
	for _, op := range []string{providers.OpCreate, providers.OpGet, providers.OpDelete, providers.OpList} {
		faultsOf(t, p).Before(op, func(ctx context.Context) error { observe(ctx); return nil })
	}
}

func TestFake_MeetsContract(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string][]fake.Option{
		"all immediate":                {},
		"slow delete":                  {fake.WithSlowDelete(), fake.WithPace(pollsPerStep)},
		"slow provisioning":            {fake.WithProvisioning(), fake.WithPace(pollsPerStep)},
		"slow provisioning and delete": {fake.WithProvisioning(), fake.WithSlowDelete(), fake.WithPace(pollsPerStep)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.NotEmpty(t, suite(unwrapped, opts...).Run(t))
		})
	}
}

func unwrapped(f *fake.Faults) providers.Provider { return f }

func TestFake_MeetsContractWithDecorators(t *testing.T) {
	t.Parallel()
	suite(func(f *fake.Faults) providers.Provider {
		metrics := decorators.NewMetrics(prometheus.NewRegistry())
		return decorators.Stack(f, "lab", noop.NewTracerProvider().Tracer("test"), metrics)
	}).Run(t)
}
