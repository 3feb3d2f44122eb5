package realserver

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

var secretRef = v1.SecretRef{Name: "proxy", Key: "secret"}

func newSecretFixture(t *testing.T) *fixture {
	t.Helper()
	timing := fastTiming().WithSteadyPoll(200 * time.Millisecond)
	timing.Secret = proxy.PollSchedule{Poll: time.Second, Max: time.Second, Lease: time.Second}
	timing.Call = activities.Limits{Attempt: 3 * time.Second, Total: 3 * time.Second} // a missing secret is retried
	fx := newFixture(t, timing)
	fx.secrets = t.TempDir()
	fx.startWorker()
	return fx
}

func (fx *fixture) writeSecret(content string) {
	activitytest.WriteSecret(fx.t, fx.secrets, secretRef, []byte(content))
}

func (fx *fixture) removeSecret() {
	require.NoError(fx.t, os.Remove(filepath.Join(fx.secrets, secretRef.Name, secretRef.Key)))
}

func specWithSecret() v1.ProxySpec {
	s := spec
	s.CloudInit.SecretRef = &secretRef
	return s
}

func TestUnreadableSecret_DelaysTheCreate(t *testing.T) {
	withLogin, withTLS := spec, spec
	withLogin.AuthRef = &secretRef
	withTLS.TLS = &secretRef
	for name, tc := range map[string]struct {
		spec    v1.ProxySpec
		content string
	}{
		"cloud-init":  {specWithSecret(), "#cloud-config"},
		"login":       {withLogin, "ann:plum-of-the-proxy"},
		"certificate": {withTLS, string(certificates.New(t, time.Hour).PEM)},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newSecretFixture(t)
			fx.apply("apply", tc.spec)
			fx.awaitState(v1.PhasePending, v1.ReasonTransientError)
			require.Zero(t, fx.backend.Calls(providers.OpCreate))

			fx.writeSecret(tc.content)
			fx.awaitRunning()
			fx.deleteAndVerify()
		})
	}
}

func TestUnreadableSecret_DelaysAReplacement(t *testing.T) {
	fx := newSecretFixture(t)
	fx.writeSecret("#cloud-config")
	fx.apply("apply", specWithSecret())
	fx.awaitRunning()
	fx.removeSecret()
	fx.update(proxy.UpdateReplace, proxy.ReasonInput{})
	fx.awaitState(v1.PhaseRunning, v1.ReasonTransientError)
	require.Zero(t, fx.backend.Calls(providers.OpDelete), "the instance works, and could have no successor")

	fx.writeSecret("#cloud-config")
	fx.awaitReplacements(1)
	fx.deleteAndVerify()
}

func TestUnreadableSecret_DelaysTheSuccessorOfALostInstance(t *testing.T) {
	fx := newSecretFixture(t)
	fx.writeSecret("#cloud-config")
	fx.apply("apply", specWithSecret())
	fx.awaitRunning()
	fx.removeSecret()
	fx.backend.Lose(fx.awaitInstance(1))
	fx.awaitState(v1.PhasePending, v1.ReasonTransientError)
	require.Empty(t, fx.get().Status.ProviderID)
	fx.deleteAndVerify()
	require.Len(t, fx.backend.Requests(), 1)
}

func TestChangedSecret_ReplacesTheInstanceOfAFailedCreate(t *testing.T) {
	fx := newSecretFixture(t)
	fx.writeSecret("one")
	fx.backend.After(providers.OpCreate, fake.Once(providers.ErrQuotaExceeded))
	fx.apply("apply", specWithSecret())
	fx.awaitState(v1.PhasePending, v1.ReasonQuotaExceeded)
	fx.awaitInstance(1)

	fx.writeSecret("two")
	fx.update(proxy.UpdateRetry, proxy.ReasonInput{})
	fx.awaitInstance(2)
	require.Equal(t, "two", string(fx.backend.Requests()[1].CloudInit))
	require.Positive(t, fx.backend.Calls(providers.OpDelete))
	fx.deleteAndVerify()
}
