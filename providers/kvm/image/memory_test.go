package image_test

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"runtime"
	"testing"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/kvm/image"
)

// zeroTransport serves the given number of zero bytes without allocating them.
type zeroTransport int64

func (z zeroTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return &http.Response{
		StatusCode: http.StatusOK, ContentLength: int64(z), Request: r, Header: http.Header{},
		Body: io.NopCloser(io.LimitReader(zeroReader{}, int64(z))),
	}, nil
}

type zeroReader struct{}

func (zeroReader) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// discardPool counts uploaded bytes without storing them.
type discardPool struct {
	*fakePool
	length int64
}

func (p *discardPool) StorageVolGetInfoFlags(libvirt.StorageVol, uint32) (int8, uint64, uint64, error) {
	return 0, 0, uint64(p.length), nil
}

func (p *discardPool) StorageVolUpload(_ libvirt.StorageVol, from io.Reader, _, _ uint64,
	_ libvirt.StorageVolUploadFlags,
) (err error) {
	p.length, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, from, make([]byte, 4<<20))
	return err
}

func (p *discardPool) StorageVolDownload(_ libvirt.StorageVol, to io.Writer, _, length uint64,
	_ libvirt.StorageVolDownloadFlags,
) error {
	_, err := io.Copy(to, io.LimitReader(zeroReader{}, int64(length)))
	return err
}

// Not parallel: it measures the allocations of the whole process.
func TestFetch_StreamsWithBoundedMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: moves a large image")
	}
	const size = 256 * megabyte
	p := &discardPool{fakePool: newPool()}
	sum := sha256.New()
	_, err := io.Copy(sum, io.LimitReader(zeroReader{}, size))
	require.NoError(t, err)
	entry := entryOf("https://mirror/a", nil)
	entry.SHA256 = hex.EncodeToString(sum.Sum(nil))
	host := p.host()
	host.Do = p.doAs(p)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	require.NoError(t, image.New(&http.Client{Transport: zeroTransport(size)}).Fetch(t.Context(), host, entry))
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(16*megabyte), "total bytes allocated")
}
