package kvm

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
)

// withImage configures an image file that no host has yet.
func (f *fixture) withImage(t *testing.T, content []byte, format string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "image")
	require.NoError(t, os.WriteFile(file, content, 0o600))
	sum := sha256.Sum256(content)
	f.cfg.Images[debian] = ImageConfig{File: file, SHA256: hex.EncodeToString(sum[:]), Format: format}
}

// installImage stores the configured image on every host.
func (f *fixture) installImage() {
	volume := f.cfg.Images[debian].entry(debian).Volume()
	for _, h := range f.hosts {
		h.putImage(volume, 2<<30)
	}
}

// removeImage deletes the configured image from every host.
func (f *fixture) removeImage() {
	volume := f.cfg.Images[debian].entry(debian).Volume()
	for _, h := range f.hosts {
		h.mu.Lock()
		delete(h.volumes, volume)
		delete(h.volumes, volume+".complete")
		h.mu.Unlock()
	}
}

func qcow2(size uint64) []byte {
	content := make([]byte, 1<<20)
	copy(content, qcow2Magic)
	binary.BigEndian.PutUint64(content[qcow2SizeOffset:], size)
	return content
}

func TestPrepare_UploadsImageThatCreateNeeds(t *testing.T) {
	t.Parallel()
	f := newRegionFixture()
	f.withImage(t, qcow2(3<<30), formatQCOW2)
	p, req := f.open(t), regionRequest("prepared")
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	_, err := p.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrTransient)
	var missing *providers.NotPreparedError
	require.ErrorAs(t, err, &missing)
	require.Contains(t, missing.What, "image debian on host ")
	require.Empty(t, f.resources(req.UID))

	prepareReq := req
	prepareReq.CloudInit, prepareReq.Labels, prepareReq.SpecMark = nil, nil, ""
	reported := false
	ctx := providers.WithProgress(t.Context(), func(_, _ int64, _ string) { reported = true })
	require.NoError(t, p.Prepare(ctx, prepareReq))
	require.True(t, reported)
	require.Empty(t, f.resources(req.UID), "Prepare must not create an instance")
	id, err := p.Create(t.Context(), req)
	require.NoError(t, err, "Create must choose the prepared host")
	h, _ := f.domain(t, id)
	require.Equal(t, uint64(10<<30), h.volumes[overlayName(req.Name)].xml.Capacity.Value)
	require.NoError(t, p.Prepare(t.Context(), prepareReq), "Prepare must be idempotent")
}

func TestCreate_DefaultsDiskToVirtualSize(t *testing.T) {
	t.Parallel()
	for format, want := range map[string]uint64{formatQCOW2: 3 << 30, formatRaw: 1 << 20} {
		f := newFixture("a")
		f.withImage(t, qcow2(3<<30), format)
		f.cfg.MachineTypes[smallMachine] = MachineTypeConfig{Memory: "512Mi"}
		p, req := f.open(t), request("sized")
		require.NoError(t, p.Prepare(t.Context(), req))
		_, err := p.Create(t.Context(), req)
		require.NoError(t, err)
		require.Equal(t, want, f.hosts["a"].volumes[overlayName(req.Name)].xml.Capacity.Value, format)
		require.NoError(t, p.Close())
	}
}

func TestCreate_RejectsWrongImageFormat(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	f.withImage(t, bytes.Repeat([]byte("x"), 4096), formatQCOW2)
	p, req := f.open(t), request("raw")
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	require.NoError(t, p.Prepare(t.Context(), req))
	_, err := p.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "images.debian.format")
	require.Empty(t, f.resources(req.UID))
}

func TestPrepare_ErrorClasses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mutate func(*fixture, *providers.CreateRequest)
		class  providers.Class
	}{
		"an unknown image": {
			func(_ *fixture, r *providers.CreateRequest) { r.Placement.Image = "x" }, providers.ErrPermanent,
		},
		"wrong digest": {func(f *fixture, _ *providers.CreateRequest) {
			i := f.cfg.Images[debian]
			i.SHA256 = imageDigest
			f.cfg.Images[debian] = i
		}, providers.ErrPermanent},
		"missing file": {func(f *fixture, _ *providers.CreateRequest) {
			require.NoError(t, os.Remove(f.cfg.Images[debian].File))
		}, providers.ErrPermanent},
		"unreachable host": {func(f *fixture, _ *providers.CreateRequest) {
			f.hosts["a"].fail(conn.StageDial, conn.Unreachable)
		}, providers.ErrTransient},
		"a full host": {
			func(f *fixture, _ *providers.CreateRequest) { f.hosts["a"].exhaustMemory() }, providers.ErrQuotaExceeded,
		},
	} {
		f := newFixture("a")
		f.hosts["a"].fakeLibvirt = newFakeLibvirt() // without any image
		f.withImage(t, qcow2(1<<30), formatQCOW2)
		req := request("failing")
		c.mutate(f, &req)
		p := f.open(t)
		err := p.Prepare(t.Context(), req)
		require.ErrorIs(t, err, c.class, "%s: %v", name, err)
		var providerErr *providers.Error
		require.ErrorAs(t, err, &providerErr)
		require.Equal(t, providers.OpPrepare, providerErr.Op)
		require.NoError(t, p.Close())
	}
}

func TestPrefixWriter_DiscardsWhatWasNotAskedFor(t *testing.T) {
	t.Parallel()
	w := prefixWriter{size: 5}
	for range 3 {
		n, err := w.Write([]byte("abc"))
		require.NoError(t, err)
		require.Equal(t, 3, n)
	}
	require.Equal(t, "abcab", string(w.kept))
}
