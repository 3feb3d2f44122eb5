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
func (l *fixture) withImage(t *testing.T, content []byte, format string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "image")
	require.NoError(t, os.WriteFile(file, content, 0o600))
	sum := sha256.Sum256(content)
	l.cfg.Images[debian] = ImageConfig{File: file, SHA256: hex.EncodeToString(sum[:]), Format: format}
}

// installImage stores the configured image on every host.
func (l *fixture) installImage() {
	volume := l.cfg.Images[debian].entry(debian).Volume()
	for _, h := range l.hosts {
		h.putImage(volume, 2<<30)
	}
}

// removeImage deletes the configured image from every host.
func (l *fixture) removeImage() {
	volume := l.cfg.Images[debian].entry(debian).Volume()
	for _, h := range l.hosts {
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
	l := newRegionFixture()
	l.withImage(t, qcow2(3<<30), formatQCOW2)
	p, req := l.open(t), regionRequest("prepared")
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	_, err := p.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrTransient)
	var missing *providers.NotPreparedError
	require.ErrorAs(t, err, &missing)
	require.Contains(t, missing.What, "image debian on host ")
	require.Empty(t, l.resources(req.UID))

	prepareReq := req
	prepareReq.CloudInit, prepareReq.Labels, prepareReq.SpecMark = nil, nil, ""
	reported := false
	ctx := providers.WithProgress(t.Context(), func(_, _ int64, _ string) { reported = true })
	require.NoError(t, p.Prepare(ctx, prepareReq))
	require.True(t, reported)
	require.Empty(t, l.resources(req.UID), "Prepare must not create an instance")
	id, err := p.Create(t.Context(), req)
	require.NoError(t, err, "Create must choose the prepared host")
	h, _ := l.domain(t, id)
	require.Equal(t, uint64(10<<30), h.volumes[overlayName(req.Name)].xml.Capacity.Value)
	require.NoError(t, p.Prepare(t.Context(), prepareReq), "Prepare must be idempotent")
}

func TestCreate_DefaultsDiskToVirtualSize(t *testing.T) {
	t.Parallel()
	for format, want := range map[string]uint64{formatQCOW2: 3 << 30, formatRaw: 1 << 20} {
		l := newFixture("a")
		l.withImage(t, qcow2(3<<30), format)
		l.cfg.MachineTypes[smallMachine] = MachineTypeConfig{Memory: "512Mi"}
		p, req := l.open(t), request("sized")
		require.NoError(t, p.Prepare(t.Context(), req))
		_, err := p.Create(t.Context(), req)
		require.NoError(t, err)
		require.Equal(t, want, l.hosts["a"].volumes[overlayName(req.Name)].xml.Capacity.Value, format)
		require.NoError(t, p.Close())
	}
}

func TestCreate_RejectsWrongImageFormat(t *testing.T) {
	t.Parallel()
	l := newFixture("a")
	l.withImage(t, bytes.Repeat([]byte("x"), 4096), formatQCOW2)
	p, req := l.open(t), request("raw")
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	require.NoError(t, p.Prepare(t.Context(), req))
	_, err := p.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "images.debian.format")
	require.Empty(t, l.resources(req.UID))
}

func TestPrepare_ErrorClasses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mutate func(*fixture, *providers.CreateRequest)
		class  providers.Class
	}{
		"an unknown image": {func(_ *fixture, r *providers.CreateRequest) { r.Placement.Image = "x" }, providers.ErrPermanent},
		"wrong digest": {func(l *fixture, _ *providers.CreateRequest) {
			i := l.cfg.Images[debian]
			i.SHA256 = imageDigest
			l.cfg.Images[debian] = i
		}, providers.ErrPermanent},
		"missing file": {func(l *fixture, _ *providers.CreateRequest) {
			require.NoError(t, os.Remove(l.cfg.Images[debian].File))
		}, providers.ErrPermanent},
		"unreachable host": {func(l *fixture, _ *providers.CreateRequest) {
			l.hosts["a"].fail(conn.StageDial, conn.Unreachable)
		}, providers.ErrTransient},
		"a full host": {func(l *fixture, _ *providers.CreateRequest) { l.hosts["a"].exhaustMemory() }, providers.ErrQuotaExceeded},
	} {
		l := newFixture("a")
		l.hosts["a"].fakeLibvirt = newFakeLibvirt() // without any image
		l.withImage(t, qcow2(1<<30), formatQCOW2)
		req := request("failing")
		c.mutate(l, &req)
		p := l.open(t)
		err := p.Prepare(t.Context(), req)
		require.ErrorIs(t, err, c.class, "%s: %v", name, err)
		var providerErr *providers.Error
		require.ErrorAs(t, err, &providerErr)
		require.Equal(t, providers.OpPrepare, providerErr.Op)
		require.NoError(t, p.Close())
	}
}
