//go:build integration && linux

package kvm

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kdomanski/iso9660"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm"
	"github.com/egressfleet/egressfleet/testsuite/harness/kvmlab"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

const maxCloudInit = 4 << 20 // bytes; docs/providers/kvm.md

// hooks returns the conformance hooks that real hosts support. The provider's unit tests cover
// the rest with a fake libvirt.
func (m *backends) hooks() providertest.Lab {
	lab := m.faultHooks()
	lab.MaxCloudInit = maxCloudInit
	lab.Reopen = func(t *testing.T, p providers.Provider) providers.Provider {
		return m.reopen(t, m.of(t, p), installation)
	}
	lab.Neighbour = func(t *testing.T, p providers.Provider, installation string) providers.Provider {
		return m.reopen(t, m.of(t, p), installation)
	}
	lab.Plant = func(t *testing.T, p providers.Provider) []string { return m.of(t, p).createForeignDomains(t) }
	lab.Squat = func(t *testing.T, p providers.Provider, req providers.CreateRequest, missing string) {
		m.of(t, p).createWithoutMark(t, p, req, missing)
	}
	lab.Orphan = func(t *testing.T, p providers.Provider, req providers.CreateRequest) {
		m.of(t, p).createOrphanVolumes(t, req)
	}
	lab.Leftovers = func(t *testing.T, p providers.Provider, uid string) []string {
		return m.of(t, p).leftovers(t, providers.NameFromUID(uid))
	}
	lab.Delivered = func(t *testing.T, p providers.Provider, id string) []byte {
		h, name := m.of(t, p).locate(t, id)
		return userData(t, h.Path(kvmlab.PoolPath+"/"+name+"-seed.iso"))
	}
	lab.Unprepare = func(t *testing.T, p providers.Provider) func() { return m.of(t, p).deleteImages(t, p) }
	lab.PowerOff = func(t *testing.T, p providers.Provider, id string) {
		h, name := m.of(t, p).locate(t, id)
		runOn(t, h, "virsh", "destroy", name)
	}
	return lab
}

func (m *backends) faultHooks() providertest.Lab {
	onAllHosts := func(do func(*testing.T, *kvmlab.Host) func()) func(*testing.T, providers.Provider) func() {
		return func(t *testing.T, p providers.Provider) func() {
			return m.of(t, p).each(func(h *kvmlab.Host) func() { return do(t, h) })
		}
	}
	return providertest.Lab{
		Break: onAllHosts(disconnect), Stall: onAllHosts(freeze), Exhaust: onAllHosts(fillPool),
		Silence: onAllHosts(blockDHCP), HalfWay: onAllHosts(stopNetwork), Refuse: onAllHosts(revokeKeys),
		Part: &providertest.Part{
			Name:  "hosts/kvm2",
			Place: func(req *providers.CreateRequest) { req.Placement.Zone = "kvm2" },
			Cut: func(t *testing.T, p providers.Provider) func() {
				return disconnect(t, m.of(t, p).Hosts[1])
			},
		},
		Mount: func(t *testing.T, p providers.Provider, c providertest.Credential) { m.of(t, p).mount(t, c) },
	}
}

func disconnect(t *testing.T, h *kvmlab.Host) (restore func()) {
	t.Helper()
	require.NoError(t, h.Disconnect())
	return sync.OnceFunc(func() { require.NoError(t, h.Reconnect()) })
}

// freeze suspends libvirtd, so connections succeed but calls hang.
func freeze(t *testing.T, h *kvmlab.Host) (release func()) {
	t.Helper()
	runOn(t, h, "pkill", "-STOP", "-x", "libvirtd")
	return func() { runOn(t, h, "pkill", "-CONT", "-x", "libvirtd") }
}

func fillPool(t *testing.T, h *kvmlab.Host) (restore func()) {
	t.Helper()
	require.NoError(t, h.FillPool())
	return func() { require.NoError(t, h.EmptyPool()) }
}

func blockDHCP(t *testing.T, h *kvmlab.Host) (restore func()) {
	t.Helper()
	rule := []string{"INPUT", "-i", "virbr0", "-p", "udp", "--dport", "67", "-j", "DROP"}
	runOn(t, h, append([]string{"iptables", "-I"}, rule...)...)
	return func() { runOn(t, h, append([]string{"iptables", "-D"}, rule...)...) }
}

// stopNetwork makes a create fail after its volumes and domain exist. restore backdates the
// leftover volumes by an hour.
func stopNetwork(t *testing.T, h *kvmlab.Host) (restore func()) {
	t.Helper()
	runOn(t, h, "virsh", "net-destroy", kvmlab.Network)
	return func() {
		runOn(t, h, "virsh", "net-start", kvmlab.Network)
		runOn(t, h, "find", kvmlab.PoolPath, "-type", "f", "!", "-name", "image-*",
			"-exec", "touch", "-d", "1 hour ago", "{}", "+")
		runOn(t, h, "virsh", "pool-refresh", kvmlab.Pool)
	}
}

// revokeKeys empties authorized_keys and drops open connections.
func revokeKeys(t *testing.T, h *kvmlab.Host) (restore func()) {
	t.Helper()
	var undo []func()
	for _, user := range []string{"root", kvmlab.BridgeUser} {
		file := h.AuthorizedKeys(user)
		original, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(file, nil, 0o644))
		undo = append(undo, func() { require.NoError(t, os.WriteFile(file, original, 0o644)) })
	}
	require.NoError(t, h.DropSSHConnections())
	return func() {
		for _, undo := range undo {
			undo()
		}
	}
}

// mount changes the private keys that the provider reads.
func (b *backend) mount(t *testing.T, c providertest.Credential) {
	t.Helper()
	for user, key := range b.keys {
		require.NoError(t, os.RemoveAll(key))
		switch c {
		case providertest.CredentialMissing:
		case providertest.CredentialUnreadable:
			require.NoError(t, os.WriteFile(key, []byte("no key"), 0o600))
		case providertest.CredentialRotated:
			require.NoError(t, exec.CommandContext(t.Context(), "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key).Run())
			public, err := os.ReadFile(key + ".pub")
			require.NoError(t, err)
			for _, h := range b.Hosts {
				b.authorize(t, h, user, string(public))
			}
		}
	}
	for _, h := range b.Hosts {
		require.NoError(t, h.DropSSHConnections())
	}
}

// authorize replaces a user's authorized key until the test ends.
func (b *backend) authorize(t *testing.T, h *kvmlab.Host, user, public string) {
	t.Helper()
	file := h.AuthorizedKeys(user)
	original, err := os.ReadFile(file)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.WriteFile(file, original, 0o644)) })
	options, _, _ := strings.Cut(string(original), "ssh-ed25519")
	require.NoError(t, os.WriteFile(file, []byte(options+public), 0o644))
}

// locate returns the host and domain name in a provider ID.
func (b *backend) locate(t *testing.T, id string) (*kvmlab.Host, string) {
	t.Helper()
	parts := strings.Split(id, "/")
	require.Len(t, parts, 4, id)
	for _, h := range b.Hosts {
		if h.Name == parts[1] {
			return h, parts[3]
		}
	}
	require.Fail(t, "no such host", id)
	return nil, ""
}

// leftovers returns the domains and volumes whose names start with name.
func (b *backend) leftovers(t *testing.T, name string) (all []string) {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	for _, h := range b.Hosts {
		domains, err := h.Domains(ctx)
		require.NoError(t, err)
		volumes, err := h.Volumes(ctx)
		require.NoError(t, err)
		for _, found := range append(domains, volumes...) {
			if strings.HasPrefix(found, name) {
				all = append(all, h.Name+": "+found)
			}
		}
	}
	return all
}

// remove deletes a domain and its volumes directly.
func (b *backend) remove(t *testing.T, name string) {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	for _, h := range b.Hosts {
		_, _ = h.Virsh(ctx, "destroy", name) // may be stopped or missing
		_, _ = h.Virsh(ctx, "undefine", name)
		volumes, err := h.Volumes(ctx)
		require.NoError(t, err)
		for _, v := range volumes {
			if strings.HasPrefix(v, name) {
				runOn(t, h, "virsh", "vol-delete", v, kvmlab.Pool)
			}
		}
	}
}

func (b *backend) deleteImages(t *testing.T, p providers.Provider) (restore func()) {
	t.Helper()
	for _, h := range b.Hosts {
		volumes, err := h.Volumes(t.Context())
		require.NoError(t, err)
		for _, v := range volumes {
			if slices.Contains(b.imageVolumes(), v) {
				runOn(t, h, "virsh", "vol-delete", v, kvmlab.Pool)
			}
		}
	}
	return func() { b.uploadImages(t, p) }
}

// createForeignDomains creates an unmarked domain and one owned by another installation.
func (b *backend) createForeignDomains(t *testing.T) []string {
	t.Helper()
	const bare = "planted-bare"
	h := b.Hosts[0]
	xml := "<domain type='qemu'><name>" + bare + "</name><memory unit='MiB'>32</memory><os><type>hvm</type></os></domain>"
	_, err := h.Run(t.Context(), strings.NewReader(xml), "virsh", "define", "/dev/stdin")
	require.NoError(t, err)
	t.Cleanup(func() { b.remove(t, bare) })
	foreign, err := kvm.New(t.Context(), providerName, "elsewhere", b.cfg)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, foreign.Close()) })
	req := request("planted-foreign")
	req.Installation = "elsewhere"
	id, err := foreign.Create(t.Context(), req)
	require.NoError(t, err)
	t.Cleanup(func() { b.remove(t, req.Name) })
	return []string{"hosts/" + h.Name + "/domains/" + bare, id}
}

func request(uid string) providers.CreateRequest {
	return providers.CreateRequest{
		Name: providers.NameFromUID(uid), UID: uid, Attempt: 1, Installation: installation, Owner: "default/" + uid,
		SpecMark: `{"port":3128}`, Port: 3128,
		Placement: providers.Placement{Zone: "kvm1", MachineType: tiny, Image: tiny},
	}
}

// createWithoutMark creates an instance and then strips one ownership mark from its domain.
func (b *backend) createWithoutMark(t *testing.T, p providers.Provider, req providers.CreateRequest, missing string) {
	t.Helper()
	_, err := p.Create(t.Context(), req)
	require.NoError(t, err)
	t.Cleanup(func() { b.remove(t, req.Name) })
	h := b.Hosts[0]
	runOn(t, h, "virsh", "destroy", req.Name)
	xml := runOn(t, h, "virsh", "dumpxml", "--inactive", req.Name)
	stripped := regexp.MustCompile(" "+missing+`=("[^"]*"|'[^']*')`).ReplaceAllString(xml, "")
	require.NotEqual(t, xml, stripped, "the domain has the mark %s", missing)
	_, err = h.Run(t.Context(), strings.NewReader(stripped), "virsh", "define", "/dev/stdin")
	require.NoError(t, err)
}

// createOrphanVolumes simulates a create that was interrupted an hour ago.
func (b *backend) createOrphanVolumes(t *testing.T, req providers.CreateRequest) {
	t.Helper()
	h := b.Hosts[0]
	escape := func(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "%2F", "=") }
	marks := fmt.Sprintf("%s,%s,%s,%s.m", req.Name, escape(req.UID), escape(req.Installation), escape(req.Owner))
	hourAgo := time.Now().Add(-time.Hour)
	for _, v := range []struct{ name, format string }{{marks, "raw"}, {req.Name + ".qcow2", "qcow2"}} {
		runOn(t, h, "virsh", "vol-create-as", kvmlab.Pool, v.name, "0", "--format", v.format)
		require.NoError(t, os.Chtimes(h.Path(filepath.Join(kvmlab.PoolPath, v.name)), hourAgo, hourAgo))
	}
	runOn(t, h, "virsh", "pool-refresh", kvmlab.Pool)
	t.Cleanup(func() { b.remove(t, req.Name) })
}

// userData reads user-data from a cloud-init seed image.
func userData(t *testing.T, file string) []byte {
	t.Helper()
	f, err := os.Open(file)
	require.NoError(t, err)
	defer func() { _ = f.Close() }()
	iso, err := iso9660.OpenImage(f)
	require.NoError(t, err)
	root, err := iso.RootDir()
	require.NoError(t, err)
	files, err := root.GetChildren()
	require.NoError(t, err)
	for _, f := range files {
		if strings.EqualFold(strings.TrimSuffix(f.Name(), "."), "user-data") {
			data, err := io.ReadAll(f.Reader())
			require.NoError(t, err)
			return data
		}
	}
	require.Fail(t, "the seed has no user-data")
	return nil
}
