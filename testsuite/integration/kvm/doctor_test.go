//go:build integration && linux

package kvm

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/kvmlab"
)

// newDoctorFixture runs no fleet. Its directory fleet is a folder from init whose Pool boots the image
// of that name in the lab.
func newDoctorFixture(t *testing.T, image string) *fixture {
	t.Helper()
	f := &fixture{Env: fleettest.New(t), backend: newBackend(t)}
	f.serveTarget()
	f.Setenv("SSL_CERT_FILE", f.Path("target.pem"))
	f.Setenv("EGRESSFLEET_UI_PORT", fleettest.Port(t))
	f.Run("egressfleet", "init", "fleet", "--provider", "kvm", "--health-target", kvmlab.TargetIP+":443")
	config, err := json.Marshal(map[string]any{
		"providers": []any{map[string]any{"name": "kvm", "type": "kvm", "kvm": f.cfg}},
	})
	require.NoError(t, err)
	f.Write("fleet/providers.yaml", string(config)) // JSON is valid YAML
	f.Write("fleet/egressfleet.yaml", regexp.MustCompile(`port: \d+`).ReplaceAllStringFunc(
		f.Read("fleet/egressfleet.yaml"), func(string) string { return fmt.Sprint("port: ", fleettest.Port(t)) }))
	f.Write("fleet/pool.yaml", strings.NewReplacer("machineType: small", "machineType: "+image,
		"image: debian-13", "image: "+image, "replicas: 2", "replicas: 1").Replace(f.Read("fleet/pool.yaml")))
	t.Cleanup(func() { _ = f.Command("egressfleet", "down", "fleet", "--yes").Run() }) // after a failure
	return f
}

// doctorCreate has no timeout of its own, because a guest takes minutes to boot.
func (f *fixture) doctorCreate() *exec.Cmd {
	return f.Command("egressfleet", "doctor", "fleet", "--create", "--yes")
}

func (f *fixture) requireNoTestInstance() {
	f.T.Helper()
	domains, volumes := f.leftovers()
	require.Empty(f.T, domains)
	require.Empty(f.T, volumes)
	require.NoFileExists(f.T, f.Path("fleet/state/doctor.json"))
}

func TestDoctor_TestsTheGuestThatInitDescribes(t *testing.T) {
	f := newDoctorFixture(t, debian)
	f.Run("egressfleet", "doctor", "fleet")
	f.requireNoTestInstance()

	out, err := f.doctorCreate().CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Regexp(t, `(?s)ok +kvm: request \(.*ok +kvm: request without login.*ok +kvm: nothing remains`, string(out))
	f.requireNoTestInstance()
	_, password, _ := strings.Cut(strings.TrimSpace(f.Read("fleet/secrets/proxy/login")), ":")
	require.NotContains(t, f.Read("fleet/state/doctor-report.json"), password)
}

// The tiny image ignores cloud-init, so it never serves the Pool's certificate.
func TestDoctor_DeletesAGuestWithoutAProxy(t *testing.T) {
	f := newDoctorFixture(t, tiny)
	f.Write("fleet/pool.yaml", strings.Replace(f.Read("fleet/pool.yaml"),
		"      authRef:", "      deadlines: {firstHealthy: 5s}\n      authRef:", 1))
	out, err := f.doctorCreate().CombinedOutput()
	require.Error(t, err, "%s", out)
	require.Regexp(t, `(?s)failed +kvm: request \(.*ok +kvm: nothing remains`, string(out))
	f.requireNoTestInstance()
}

func TestDown_DeletesTheGuestOfAKilledDoctor(t *testing.T) {
	f := newDoctorFixture(t, tiny)
	p := fleettest.Start(t, f.doctorCreate())
	p.WaitUntil(func() bool { return strings.Contains(p.Log.String(), "the same instance, listed once") })
	p.Kill()
	require.Len(t, f.uuids(), 1)
	f.Write("fleet/providers.yaml", "providers: []")
	require.Contains(t, f.Run("egressfleet", "down", "fleet", "--yes"), "deleted the test instance")
	f.requireNoTestInstance()
}
