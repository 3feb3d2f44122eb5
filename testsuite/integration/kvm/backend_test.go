//go:build integration && linux

package kvm

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm"
	base "github.com/egressfleet/egressfleet/providers/kvm/image"
	"github.com/egressfleet/egressfleet/testsuite/harness/kvmlab"
	"github.com/egressfleet/egressfleet/testsuite/harness/kvmlab/image"
)

const (
	installation = "lab"
	providerName = "hypervisors"
	tiny         = "tiny" // image and machine type
	debian       = "debian"
)

// backend is a provider configuration for the lab's hosts, with its own copies of the SSH keys.
type backend struct {
	*kvmlab.Lab
	cfg  kvm.Config
	keys map[string]string // private key path by user
}

// backends maps each provider under test to its backend.
type backends struct {
	t   *testing.T // the top-level test
	all sync.Map
}

func (m *backends) of(t *testing.T, p providers.Provider) *backend {
	t.Helper()
	b, ok := m.all.Load(p)
	require.True(t, ok)
	return b.(*backend)
}

func (m *backends) open(t *testing.T) providers.Provider {
	t.Helper()
	b := newBackend(t)
	p := b.open(t, installation)
	m.all.Store(p, b)
	return p
}

// reopen returns a second provider for b. It outlives the subtest, whose cleanup may use it.
func (m *backends) reopen(t *testing.T, b *backend, installation string) providers.Provider {
	t.Helper()
	p, err := kvm.New(t.Context(), providerName, installation, b.cfg)
	require.NoError(t, err)
	m.t.Cleanup(func() { require.NoError(m.t, p.Close()) })
	return p
}

// newBackend covers both transports: socket forwarding as root on one host, and a forced command
// on the other.
func newBackend(t *testing.T) *backend {
	t.Helper()
	lab := kvmlab.Current(t)
	b := &backend{Lab: lab, keys: map[string]string{}}
	for user, key := range map[string]string{"root": lab.Keys.Root, kvmlab.BridgeUser: lab.Keys.Bridge} {
		content, err := os.ReadFile(key)
		require.NoError(t, err)
		b.keys[user] = filepath.Join(t.TempDir(), user)
		require.NoError(t, os.WriteFile(b.keys[user], content, 0o600))
	}
	b.cfg = b.config(t)
	return b
}

func (b *backend) config(t *testing.T) kvm.Config {
	t.Helper()
	cfg := kvm.Config{
		DomainType: "qemu",
		Images:     map[string]kvm.ImageConfig{tiny: imageOf(t, image.Tiny()), debian: imageOf(t, image.Debian())},
		MachineTypes: map[string]kvm.MachineTypeConfig{
			tiny: {Memory: "32Mi"}, debian: {Memory: "512Mi"},
		},
		Reserve: kvm.ReserveConfig{Memory: "64Mi", Pool: "64Mi"},
	}
	for i, h := range b.Hosts {
		user, transport := "root", "forward"
		if i%2 == 1 {
			user, transport = kvmlab.BridgeUser, "command"
		}
		cfg.Hosts = append(cfg.Hosts, kvm.HostConfig{
			Name: h.Name, Address: h.Address, User: user, Transport: transport, KeyFile: b.keys[user],
			KnownHostsFile: b.Keys.KnownHosts, Pool: kvmlab.Pool, Network: kvmlab.Network, AddressRange: h.Guests,
			Region: "lab",
		})
	}
	return cfg
}

func imageOf(t *testing.T, i image.Image) kvm.ImageConfig {
	t.Helper()
	file := imagePath(t, i)
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	sum := sha256.Sum256(content)
	return kvm.ImageConfig{File: file, SHA256: hex.EncodeToString(sum[:]), Format: "qcow2"}
}

// open returns a provider after uploading the tiny image.
func (b *backend) open(t *testing.T, installation string) providers.Provider {
	t.Helper()
	p, err := kvm.New(t.Context(), providerName, installation, b.cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	b.uploadImages(t, p)
	return p
}

// uploadImages prepares every host for the tiny image.
func (b *backend) uploadImages(t *testing.T, p providers.Provider) {
	t.Helper()
	preparer, ok := providers.As[providers.Preparer](p)
	require.True(t, ok)
	for _, h := range b.Hosts {
		req := request("upload")
		req.Placement.Zone = h.Name
		require.NoError(t, preparer.Prepare(context.WithoutCancel(t.Context()), req))
	}
}

// imageVolumes returns the names of the base images and their completion markers.
func (b *backend) imageVolumes() (names []string) {
	for key, i := range b.cfg.Images {
		volume := base.Entry{Name: key, SHA256: i.SHA256, Format: i.Format}.Volume()
		names = append(names, volume, volume+".complete")
	}
	return names
}

// each calls do for every host and returns a function that undoes all calls.
func (b *backend) each(do func(*kvmlab.Host) (undo func())) (undo func()) {
	var all []func()
	for _, h := range b.Hosts {
		all = append(all, do(h))
	}
	return sync.OnceFunc(func() {
		for _, undo := range all {
			undo()
		}
	})
}

// runOn runs a command on h and fails the test on error.
func runOn(t *testing.T, h *kvmlab.Host, command ...string) string {
	t.Helper()
	out, err := h.Run(context.WithoutCancel(t.Context()), nil, command...)
	require.NoError(t, err)
	return out
}
