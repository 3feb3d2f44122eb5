package kubernetes_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

// These names match the shipped Role.
const (
	installation = "production"
	providerName = "kubernetes"
	namespace    = "egress"
	rolePath     = "../../deploy/kubernetes/rbac.yaml"
)

// otherMachineType places Pods in otherNamespace.
const (
	otherNamespace   = "far-egress"
	otherMachineType = "far"
	secret           = kubeapi.Token
)

// fixture is a provider connected to its own fake API server.
type fixture struct {
	providers.Provider
	server     *kubeapi.Server
	cfg        kubernetes.Config
	kubeconfig string
}

func newFixture(t *testing.T, change ...func(*kubernetes.Config)) *fixture {
	t.Helper()
	f := &fixture{kubeconfig: filepath.Join(t.TempDir(), "kubeconfig")}
	f.server = kubeapi.New(t, kubeapi.Rules(t, rolePath, installation))
	f.server.WriteKubeconfig(t, f.kubeconfig, kubeapi.Token)
	f.cfg = kubernetes.Config{
		Kubeconfig: f.kubeconfig, Namespace: namespace, ClusterRanges: []string{"10.244.0.0/16"}, QPS: 10000, Burst: 10000,
		MachineTypes: map[string]kubernetes.MachineType{otherMachineType: {
			Namespace: otherNamespace,
			Requests:  map[string]string{"cpu": "10m", "memory": "32Mi"},
			Limits:    map[string]string{"cpu": "1", "memory": "64Mi"},
		}},
	}
	for _, c := range change {
		c(&f.cfg)
	}
	f.Provider = f.open(t, installation)
	return f
}

func (f *fixture) open(t *testing.T, installation string) *kubernetes.Provider {
	t.Helper()
	p, err := kubernetes.New(t.Context(), providerName, installation, f.cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	return p
}

func request(uid string) providers.CreateRequest {
	return providers.CreateRequest{
		Name: providers.NameFromUID(uid), UID: uid, Attempt: 1, Installation: installation,
		Owner: "default/mine", SpecMark: `{"port":3128}`, Port: 3128,
	}
}

// fixtures maps each provider under test to its fixture.
type fixtures struct{ byProvider sync.Map }

func (m *fixtures) open(t *testing.T) providers.Provider {
	f := newFixture(t)
	m.byProvider.Store(f.Provider, f)
	return f.Provider
}

func (m *fixtures) lookup(t *testing.T, p providers.Provider) *fixture {
	t.Helper()
	f, ok := m.byProvider.Load(p)
	require.True(t, ok)
	return f.(*fixture)
}

// hooks lets the conformance suite control the fake API server.
func (m *fixtures) hooks() providertest.Lab {
	lab := providertest.Lab{
		Reopen: func(t *testing.T, p providers.Provider) providers.Provider {
			return m.reopen(t, p, installation)
		},
		Neighbour: func(t *testing.T, p providers.Provider, other string) providers.Provider {
			m.lookup(t, p).server.Grant(kubeapi.Rules(t, rolePath, other))
			return m.reopen(t, p, other)
		},
		Plant: func(t *testing.T, p providers.Provider) []string { return m.lookup(t, p).addForeignPods(t) },
		Squat: func(t *testing.T, p providers.Provider, req providers.CreateRequest, missing string) {
			pod := markedPod(req)
			delete(pod.Labels, missing)
			m.lookup(t, p).server.Put(t, kubeapi.PodIn(namespace, req.Name), pod)
		},
		Leftovers: func(t *testing.T, p providers.Provider, uid string) (left []string) {
			for _, pod := range m.lookup(t, p).server.Pods(t) {
				if pod.Name == providers.NameFromUID(uid) {
					left = append(left, pod.Name)
				}
			}
			return left
		},
		Backend: func(_ *testing.T, p providers.Provider, observe func(context.Context)) {
			kubernetes.WatchCalls(p.(*kubernetes.Provider), observe)
		},
		Part: &providertest.Part{
			Name:  otherNamespace,
			Place: func(req *providers.CreateRequest) { req.Placement.MachineType = otherMachineType },
			Cut: func(t *testing.T, p providers.Provider) func() {
				unavailable := kubeapi.FailWith(apierrors.NewServiceUnavailable("no endpoints"))
				return m.lookup(t, p).server.Break(kubeapi.OnlyIn(otherNamespace, unavailable))
			},
		},
		Mount: func(t *testing.T, p providers.Provider, c providertest.Credential) {
			m.lookup(t, p).setCredential(t, c)
		},
		Silence: func(t *testing.T, p providers.Provider) func() {
			return m.lookup(t, p).server.KeepPending()
		},
		PowerOff:   func(t *testing.T, p providers.Provider, id string) { m.setPhase(t, p, id, corev1.PodSucceeded) },
		Odd:        func(t *testing.T, p providers.Provider, id string) { m.setPhase(t, p, id, "Hibernated") },
		CallWithin: waitTimeout,
	}
	m.addFaults(&lab)
	return lab
}

func (m *fixtures) addFaults(lab *providertest.Lab) {
	inject := func(fault kubeapi.Fault) func(*testing.T, providers.Provider) func() {
		return func(t *testing.T, p providers.Provider) func() { return m.lookup(t, p).server.Break(fault) }
	}
	lab.Break = inject(kubeapi.DropConnection)
	lab.Confuse = inject(kubeapi.GatewayNotFound)
	lab.Refuse = inject(kubeapi.FailWith(apierrors.NewUnauthorized("Unauthorized")))
	lab.Throttle = inject(kubeapi.FailWith(apierrors.NewTooManyRequests("too many requests", 0)))
	lab.Exhaust = inject(kubeapi.Only("create", "pods", kubeapi.FailWith(kubeapi.OverQuota())))
	lab.Stall = func(t *testing.T, p providers.Provider) func() {
		f := m.lookup(t, p)
		provider := f.Provider.(*kubernetes.Provider)
		release := f.server.Stall()
		// Only the row that waits for the call timeout gets a short one.
		if !strings.HasSuffix(t.Name(), "/StalledCallIsGivenUp") {
			kubernetes.SetCallTimeout(provider, 2*waitTimeout)
			return release
		}
		kubernetes.SetCallTimeout(provider, 50*time.Millisecond)
		return func() { kubernetes.SetCallTimeout(provider, waitTimeout); release() }
	}
	lab.HalfWay = func(t *testing.T, p providers.Provider) func() {
		f := m.lookup(t, p)
		return f.server.Break(kubeapi.Only("create", "pods", f.server.DropResponse))
	}
}

func (m *fixtures) reopen(t *testing.T, p providers.Provider, installation string) providers.Provider {
	f := *m.lookup(t, p)
	f.Provider = f.open(t, installation)
	m.byProvider.Store(f.Provider, &f)
	return f.Provider
}

func (m *fixtures) setPhase(t *testing.T, p providers.Provider, id string, phase corev1.PodPhase) {
	t.Helper()
	namespace, name, _ := strings.Cut(id, "/")
	m.lookup(t, p).server.Change(t, namespace, name, func(pod *corev1.Pod) { pod.Status.Phase = phase })
}

// markedPod returns a Pod that belongs to req.
func markedPod(req providers.CreateRequest) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Name: req.Name, Namespace: namespace, Labels: map[string]string{
			providers.MarkManaged: "true", providers.MarkUID: req.UID, providers.MarkInstallation: req.Installation,
		}},
		Status: corev1.PodStatus{Phase: corev1.PodPending},
	}
}

// addForeignPods adds Pods that the provider must not list.
func (f *fixture) addForeignPods(t *testing.T) (ids []string) {
	t.Helper()
	unmarked, unmanaged, foreign := markedPod(request("bare")), markedPod(request("half")), markedPod(request("foreign"))
	unmarked.Labels = map[string]string{"app": "web"}
	unmanaged.Labels[providers.MarkManaged] = "yes"
	foreign.Labels[providers.MarkInstallation] = "elsewhere"
	for _, pod := range []*corev1.Pod{unmarked, unmanaged, foreign} {
		f.server.Put(t, kubeapi.PodIn(namespace, pod.Name), pod)
		ids = append(ids, namespace+"/"+pod.Name)
	}
	return ids
}

func (f *fixture) setCredential(t *testing.T, c providertest.Credential) {
	t.Helper()
	switch c {
	case providertest.CredentialMissing:
		require.NoError(t, os.Remove(f.kubeconfig))
	case providertest.CredentialUnreadable:
		require.NoError(t, os.WriteFile(f.kubeconfig, []byte("users: ["+secret+": {"), 0o600))
	case providertest.CredentialRotated:
		f.server.WriteKubeconfig(t, f.kubeconfig, f.server.SwapToken())
	}
}
