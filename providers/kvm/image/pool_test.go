package image_test

import (
	"bytes"
	"context"
	"io"
	"slices"
	"sync"
	"testing"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"
	"libvirt.org/go/libvirtxml"

	"github.com/egressfleet/egressfleet/providers/kvm/image"
)

// fakePool is an in-memory libvirt storage pool.
type fakePool struct {
	mu     sync.Mutex
	files  map[string][]byte
	hidden map[string]bool // on disk but unlisted until a refresh
	free   int
	// Injected faults.
	hidesDiskFull bool                     // a full disk is reported as success
	corrupts      bool                     // flips a bit in each packet
	onUpload      func(name string)        // called at the start of each upload
	tooLong       bool                     // set if an upload exceeded its declared length
	stuck         chan struct{}            // uploads block until it is closed
	failures      map[string]libvirt.Error // by method
}

func newPool() *fakePool {
	return &fakePool{
		files: map[string][]byte{}, hidden: map[string]bool{}, free: 1 << 30, failures: map[string]libvirt.Error{},
	}
}

var _ image.API = (*fakePool)(nil)

func noVolumeError(name string) error {
	return libvirt.Error{Code: 50, Message: "Storage volume not found: no storage vol with matching name '" + name + "'"}
}

func (p *fakePool) lock(method string) (unlock func(), err error) {
	p.mu.Lock()
	if failure, ok := p.failures[method]; ok {
		err = failure
	}
	return p.mu.Unlock, err
}

func (p *fakePool) lookup(name string) ([]byte, bool) {
	content, ok := p.files[name]
	return content, ok && !p.hidden[name]
}

func (p *fakePool) StoragePoolGetInfo(libvirt.StoragePool) (uint8, uint64, uint64, uint64, error) {
	unlock, err := p.lock("info")
	defer unlock()
	return 2, 1 << 40, 0, uint64(p.free), err
}

func (p *fakePool) StoragePoolListAllVolumes(libvirt.StoragePool, int32, uint32) ([]libvirt.StorageVol, uint32, error) {
	unlock, err := p.lock("list")
	defer unlock()
	var volumes []libvirt.StorageVol
	for name := range p.files {
		if !p.hidden[name] {
			volumes = append(volumes, libvirt.StorageVol{Name: name, Key: "/pool/" + name})
		}
	}
	return volumes, uint32(len(volumes)), err
}

func (p *fakePool) StoragePoolRefresh(libvirt.StoragePool, uint32) error {
	unlock, err := p.lock("refresh")
	defer unlock()
	clear(p.hidden)
	return err
}

func (p *fakePool) StorageVolLookupByName(_ libvirt.StoragePool, name string) (libvirt.StorageVol, error) {
	unlock, err := p.lock("lookup")
	defer unlock()
	if _, ok := p.lookup(name); !ok && err == nil {
		err = noVolumeError(name)
	}
	return libvirt.StorageVol{Pool: "pool", Name: name, Key: "/pool/" + name}, err
}

func (p *fakePool) StorageVolCreateXML(_ libvirt.StoragePool, xml string, _ libvirt.StorageVolCreateFlags) (
	libvirt.StorageVol, error,
) {
	unlock, err := p.lock("create")
	defer unlock()
	var volume libvirtxml.StorageVolume
	if parseErr := volume.Unmarshal(xml); parseErr != nil {
		return libvirt.StorageVol{}, parseErr
	}
	_, exists := p.files[volume.Name]
	switch {
	case err != nil:
		return libvirt.StorageVol{}, err
	case p.hidden[volume.Name]:
		return libvirt.StorageVol{}, libvirt.Error{
			Code: 55, Message: "Requested operation is not valid: volume target path '" + volume.Name + "' already exists",
		}
	case exists:
		return libvirt.StorageVol{}, libvirt.Error{Code: 90, Message: "storage volume '" + volume.Name + "' exists already"}
	}
	p.files[volume.Name] = nil
	return libvirt.StorageVol{Pool: "pool", Name: volume.Name, Key: "/pool/" + volume.Name}, nil
}

func (p *fakePool) StorageVolDelete(volume libvirt.StorageVol, _ libvirt.StorageVolDeleteFlags) error {
	unlock, err := p.lock("delete")
	defer unlock()
	content, ok := p.lookup(volume.Name)
	if !ok {
		return noVolumeError(volume.Name)
	}
	p.free += len(content)
	delete(p.files, volume.Name)
	return err
}

func (p *fakePool) StorageVolGetInfoFlags(volume libvirt.StorageVol, _ uint32) (int8, uint64, uint64, error) {
	unlock, err := p.lock("length")
	defer unlock()
	content, ok := p.lookup(volume.Name)
	if !ok {
		return 0, 0, 0, noVolumeError(volume.Name)
	}
	return 0, uint64(len(content)), uint64(len(content)), err
}

func (p *fakePool) StorageVolUpload(volume libvirt.StorageVol, from io.Reader, offset, length uint64,
	_ libvirt.StorageVolUploadFlags,
) error {
	buffer := make([]byte, 4<<20)
	p.mu.Lock()
	onUpload, stuck := p.onUpload, p.stuck
	p.mu.Unlock()
	if onUpload != nil {
		onUpload(volume.Name)
	}
	if stuck != nil {
		<-stuck
	}
	for {
		n, err := from.Read(buffer)
		if writeErr := p.write(volume.Name, buffer[:n], &offset, &length); writeErr != nil {
			return writeErr
		}
		if err == io.EOF {
			return nil // like libvirt, even if the reader ended early
		}
		if err != nil {
			return err
		}
	}
}

func (p *fakePool) write(name string, data []byte, offset, length *uint64) error {
	unlock, err := p.lock("write")
	defer unlock()
	content, ok := p.lookup(name)
	switch {
	case err != nil:
		return err
	case !ok:
		return noVolumeError(name)
	case uint64(len(data)) > *length:
		p.tooLong = true
		return libvirt.Error{Code: 38, Message: "cannot write to stream: No space left on device"}
	case len(data) > p.free && p.hidesDiskFull:
		return nil
	case len(data) > p.free:
		return libvirt.Error{Code: 38, Message: "Unable to write /pool/" + name + ": No space left on device"}
	}
	if p.corrupts && len(data) > 0 {
		data = slices.Clone(data)
		data[0] ^= 1
	}
	p.files[name] = append(content[:min(uint64(len(content)), *offset)], data...)
	p.free -= len(data)
	*offset += uint64(len(data))
	*length -= uint64(len(data))
	return nil
}

func (p *fakePool) StorageVolDownload(volume libvirt.StorageVol, to io.Writer, offset, length uint64,
	_ libvirt.StorageVolDownloadFlags,
) error {
	unlock, err := p.lock("download")
	content, ok := p.lookup(volume.Name)
	content = slices.Clone(content)
	unlock()
	if !ok || err != nil {
		return err
	}
	_, err = io.Copy(to, bytes.NewReader(content[offset:offset+length]))
	return err
}

// host returns an image.Host backed by p.
func (p *fakePool) host() image.Host {
	return image.Host{Name: "host-a", Pool: libvirt.StoragePool{Name: "default"}, Do: p.doAs(p)}
}

func (p *fakePool) doAs(api image.API) func(context.Context, func(image.API) error) error {
	return func(ctx context.Context, fn func(image.API) error) error {
		done := make(chan error, 1)
		go func() { done <- fn(api) }()
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (p *fakePool) names() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	found := []string{}
	for name := range p.files {
		found = append(found, name)
	}
	slices.Sort(found)
	return found
}

func (p *fakePool) put(name string, content []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.files[name] = slices.Clone(content)
}

func (p *fakePool) content(name string) []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.files[name])
}

// requireImage asserts that the pool contains the complete image and nothing else.
func (p *fakePool) requireImage(t *testing.T, entry image.Entry, content []byte) {
	t.Helper()
	volume, found, err := image.Find(t.Context(), p, libvirt.StoragePool{}, entry)
	require.NoError(t, err)
	require.True(t, found)
	require.Equal(t, entry.Volume(), volume.Name)
	require.True(t, bytes.Equal(content, p.content(entry.Volume())), "stored content differs")
	require.Equal(t, []string{entry.Volume(), entry.Volume() + ".complete"}, p.names())
	require.False(t, p.tooLong, "an upload exceeded its declared length")
}

// requireNoImage asserts that the pool has neither a complete image nor a lease.
func (p *fakePool) requireNoImage(t *testing.T, entry image.Entry) {
	t.Helper()
	_, found, err := image.Find(t.Context(), p, libvirt.StoragePool{}, entry)
	require.NoError(t, err)
	require.False(t, found)
	for _, name := range p.names() {
		require.NotContains(t, name, ".fetching-", "leaked lease")
	}
}
