package kvm

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/kdomanski/iso9660"
	"github.com/stretchr/testify/require"
	"libvirt.org/go/libvirtxml"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
)

const (
	providerName = "hypervisors"
	installation = "test"
	smallMachine = "small"
	debian       = "debian"
	imageDigest  = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff"
)

// fixture is a set of fake hosts and a Config that refers to them.
type fixture struct {
	hosts map[string]*fakeLink
	cfg   Config
}

// fakeLink connects to a fakeLibvirt. As with the real link, a call keeps running after its
// context is cancelled.
type fakeLink struct {
	name string
	*fakeLibvirt

	linkMu  sync.Mutex
	onCall  func(context.Context)
	failure func() error  // injected connection error
	stalled chan struct{} // calls block until it is closed
}

func (l *fakeLink) Do(ctx context.Context, fn func(api) error) error {
	l.linkMu.Lock()
	onCall, failure, stalled := l.onCall, l.failure, l.stalled
	l.linkMu.Unlock()
	if onCall != nil {
		onCall(ctx)
	}
	if failure != nil {
		if err := failure(); err != nil {
			return err
		}
	}
	done := make(chan error, 1)
	go func() {
		if stalled != nil {
			<-stalled
		}
		done <- fn(l.fakeLibvirt)
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return &conn.Error{Host: l.name, Stage: conn.StageRPC, Reason: conn.Canceled, Err: context.Cause(ctx)}
	}
}

func (l *fakeLink) Probe(ctx context.Context, fn func(api) error) error { return l.Do(ctx, fn) }
func (l *fakeLink) Close() error                                        { return nil }

// fail makes every call return a connection error until restore is called.
func (l *fakeLink) fail(stage conn.Stage, reason conn.Reason) (restore func()) {
	l.linkMu.Lock()
	defer l.linkMu.Unlock()
	l.failure = func() error {
		return &conn.Error{Host: l.name, Stage: stage, Reason: reason, Err: io.ErrUnexpectedEOF}
	}
	return func() {
		l.linkMu.Lock()
		defer l.linkMu.Unlock()
		l.failure = nil
	}
}

func (l *fakeLink) stall() (release func()) {
	stalled := make(chan struct{})
	l.linkMu.Lock()
	l.stalled = stalled
	l.linkMu.Unlock()
	return sync.OnceFunc(func() {
		l.linkMu.Lock()
		l.stalled = nil
		l.linkMu.Unlock()
		close(stalled)
	})
}

// newFixture returns a fixture whose hosts all have baseImage.
func newFixture(names ...string) *fixture {
	f := &fixture{hosts: map[string]*fakeLink{}, cfg: Config{
		Images:       map[string]ImageConfig{debian: {URL: "https://images.example.com/debian.qcow2", SHA256: imageDigest}},
		MachineTypes: map[string]MachineTypeConfig{smallMachine: {Memory: "512Mi", Disk: "10Gi"}},
	}}
	for _, name := range names {
		f.cfg.Hosts = append(f.cfg.Hosts, HostConfig{
			Name: name, Address: name + ".example.com", User: "fleet", KeyFile: "key", KnownHostsFile: "known_hosts",
		})
		fake := newFakeLibvirt()
		fake.putImage(baseImage.Volume(), 2<<30)
		f.hosts[name] = &fakeLink{name: name, fakeLibvirt: fake}
	}
	return f
}

var baseImage = ImageConfig{SHA256: imageDigest, Format: formatQCOW2}.entry(debian)

// putImage stores an image as a completed fetch would.
func (f *fakeLibvirt) putImage(volume string, size uint64) {
	f.putVolume(volume+".complete", 0)
	header := append([]byte(qcow2Magic), make([]byte, qcow2HeaderSize-len(qcow2Magic))...)
	binary.BigEndian.PutUint64(header[qcow2SizeOffset:], size)
	f.putVolume(volume, 1).data = header
}

// putVolume adds a volume without recording an RPC.
func (f *fakeLibvirt) putVolume(name string, size uint64) *fakeVolume {
	f.mu.Lock()
	defer f.mu.Unlock()
	v := &fakeVolume{xml: libvirtxml.StorageVolume{
		Name: name, Capacity: &libvirtxml.StorageVolumeSize{Value: size},
		Allocation: &libvirtxml.StorageVolumeSize{Value: size},
		Target:     &libvirtxml.StorageVolumeTarget{Path: poolPath + name},
	}}
	f.setModTime(v, f.now())
	f.volumes[name] = v
	return v
}

func (f *fixture) open(t *testing.T) *Provider { return f.openFor(t, installation) }

func (f *fixture) openFor(t *testing.T, installation string) *Provider {
	t.Helper()
	p, err := newProvider(providerName, installation, f.cfg, func(cfg HostConfig) link { return f.hosts[cfg.Name] })
	require.NoError(t, err)
	return p
}

func (f *fixture) domain(t *testing.T, id string) (*fakeLink, *fakeDomain) {
	t.Helper()
	host, name, err := parseID(id)
	require.NoError(t, err)
	h := f.hosts[host]
	h.mu.Lock()
	defer h.mu.Unlock()
	require.NotNil(t, h.domains[name], "domain of %s", id)
	return h, h.domains[name]
}

// updateDomain modifies a domain without going through the provider.
func (f *fixture) updateDomain(t *testing.T, id string, mutate func(*fakeDomain)) {
	t.Helper()
	h, d := f.domain(t, id)
	h.mu.Lock()
	defer h.mu.Unlock()
	mutate(d)
}

func (f *fixture) forEachHost(do func(*fakeLink) func()) (undo func()) {
	var all []func()
	for _, h := range f.hosts {
		all = append(all, do(h))
	}
	return func() {
		for _, undo := range all {
			undo()
		}
	}
}

// intercept installs interceptor on every host.
func (f *fixture) intercept(interceptor func(rpc, subject string) error) (undo func()) {
	return f.forEachHost(func(h *fakeLink) func() { return h.intercept(interceptor) })
}

func (f *fakeLibvirt) intercept(interceptor func(rpc, subject string) error) (undo func()) {
	set := func(fn func(rpc, subject string) error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.interceptor = fn
	}
	set(interceptor)
	return func() { set(nil) }
}

// defineDomain defines a domain for req after applying mutate to its marks.
func (f *fakeLibvirt) defineDomain(t *testing.T, req providers.CreateRequest, mutate func(*marks)) {
	t.Helper()
	meta, err := newMarks(req, defaultPool, f.now())
	require.NoError(t, err)
	meta.Phase = phaseStarted
	mutate(&meta)
	text, err := guest{
		name: req.Name, domainType: domainQEMU, machine: machine{1, 512 * mib, 0}, overlay: poolPath + overlayName(req.Name),
		seed: poolPath + seedName(req.Name), network: defaultNetwork, marks: meta,
	}.domainXML()
	require.NoError(t, err)
	dom, err := f.DomainDefineXMLFlags(text, 0)
	require.NoError(t, err)
	t.Cleanup(func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if d := f.domains[dom.Name]; d != nil && d.UUID == dom.UUID {
			delete(f.domains, dom.Name)
		}
	})
}

// addOrphanVolumes adds the volumes of a Create that crashed an hour ago.
func (f *fakeLibvirt) addOrphanVolumes(t *testing.T, req providers.CreateRequest) {
	t.Helper()
	name, err := volumeMarks{req.Name, req.UID, req.Installation, req.Owner}.volumeName()
	require.NoError(t, err)
	for _, volume := range []string{name, overlayName(req.Name)} {
		f.setModTime(f.putVolume(volume, 3<<20), f.now().Add(-time.Hour))
	}
}

// ageVolumes backdates every volume.
func (f *fakeLibvirt) ageVolumes(age time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, v := range f.volumes {
		f.setModTime(v, f.now().Add(-age))
	}
}

// resources lists the domains and volumes of uid on all hosts.
func (f *fixture) resources(uid string) (all []string) {
	name := providers.NameFromUID(uid)
	for _, h := range f.hosts {
		h.mu.Lock()
		for domain := range h.domains {
			if domain == name {
				all = append(all, "domain "+domain)
			}
		}
		for volume := range h.volumes {
			if strings.HasPrefix(volume, name) {
				all = append(all, "volume "+volume)
			}
		}
		h.mu.Unlock()
	}
	return all
}

// userData reads the user-data from an instance's seed image.
func (f *fixture) userData(t *testing.T, id string) []byte {
	t.Helper()
	h, d := f.domain(t, id)
	h.mu.Lock()
	image := bytes.Clone(h.volumes[seedName(d.Name)].data)
	h.mu.Unlock()
	iso, err := iso9660.OpenImage(bytes.NewReader(image))
	require.NoError(t, err)
	root, err := iso.RootDir()
	require.NoError(t, err)
	files, err := root.GetChildren()
	require.NoError(t, err)
	for _, file := range files {
		if strings.EqualFold(strings.TrimSuffix(file.Name(), "."), "user-data") {
			data, err := io.ReadAll(file.Reader())
			require.NoError(t, err)
			return data
		}
	}
	require.Fail(t, "the seed has no user-data")
	return nil
}

func request(uid string) providers.CreateRequest {
	return providers.CreateRequest{
		Name: providers.NameFromUID(uid), UID: uid, Attempt: 1, Installation: installation, Owner: "default/" + uid,
		SpecMark: `{"port":3128}`, Port: 3128, CloudInit: []byte("#cloud-config\n"),
		Placement: providers.Placement{MachineType: smallMachine, Image: debian},
	}
}

func withState(state libvirt.DomainState, reason int32) func(*fakeDomain) {
	return func(d *fakeDomain) { d.state, d.reason = int32(state), reason }
}
