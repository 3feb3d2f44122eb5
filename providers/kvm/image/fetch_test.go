package image_test

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/image"
)

const megabyte = 1 << 20

func fetch(t *testing.T, p *fakePool, entry image.Entry) error {
	t.Helper()
	f := image.New(nil)
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	return f.Fetch(t.Context(), p.host(), entry)
}

func TestFetch_StoresImageOnce(t *testing.T) {
	t.Parallel()
	content := randomBytes(1, 3*megabyte+5)
	o, p := newOrigin(t, content), newPool()
	entry := o.entry()
	foundDuringUpload := []bool{}
	p.onUpload = func(string) {
		_, found, err := image.Find(t.Context(), p, libvirt.StoragePool{}, entry)
		require.NoError(t, err)
		foundDuringUpload = append(foundDuringUpload, found)
	}
	var done, total int64
	var label string
	ctx := providers.WithProgress(t.Context(), func(d, n int64, w string) { done, total, label = d, n, w })
	f := image.New(nil)
	require.NoError(t, f.Fetch(ctx, p.host(), entry))
	p.requireImage(t, entry, content)
	require.Equal(t, []bool{false}, foundDuringUpload, "Find must ignore a partial image")
	require.Equal(t, int64(len(content)), done)
	require.Equal(t, int64(len(content)), total)
	require.Contains(t, label, "debian-12")
	require.NoError(t, f.Fetch(t.Context(), p.host(), entry))
	require.Len(t, o.ranges(), 1, "a complete image must not be fetched again")
	require.NoError(t, f.Close())
}

func TestFetch_ResumesInterruptedDownload(t *testing.T) {
	t.Parallel()
	content := randomBytes(2, 4*megabyte)
	o, p := newOrigin(t, content), newPool()
	o.abortAfter = []int{megabyte, megabyte}
	require.NoError(t, fetch(t, p, o.entry()))
	p.requireImage(t, o.entry(), content)
	requests := o.ranges()
	require.Len(t, requests, 3)
	require.Empty(t, requests[0])
	for _, retry := range requests[1:] {
		require.Regexp(t, `^bytes=[1-9][0-9]*- "one"$`, retry)
	}
}

func TestFetch_ResumesInLaterCall(t *testing.T) {
	t.Parallel()
	for name, same := range map[string]bool{"in the same process": true, "in another process": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			content := randomBytes(3, 2*megabyte)
			o, p := newOrigin(t, content), newPool()
			o.abortAfter = []int{megabyte, 0}
			f := image.New(nil)
			err := f.Fetch(t.Context(), p.host(), o.entry())
			require.ErrorIs(t, err, providers.ErrTransient)
			require.ErrorContains(t, err, "interrupted after")
			p.requireNoImage(t, o.entry())
			if !same {
				require.NoError(t, f.Close())
				f = image.New(nil)
			}
			require.NoError(t, f.Fetch(t.Context(), p.host(), o.entry()))
			p.requireImage(t, o.entry(), content)
			requests := o.ranges()
			require.Regexp(t, `^bytes=[1-9][0-9]*-`, requests[len(requests)-1])
			require.NoError(t, f.Close())
		})
	}
}

func TestFetch_RestartsWithoutRangeSupport(t *testing.T) {
	t.Parallel()
	content := randomBytes(4, 2*megabyte)
	o, p := newOrigin(t, content), newPool()
	o.noRange, o.abortAfter = true, []int{megabyte}
	require.NoError(t, fetch(t, p, o.entry()))
	p.requireImage(t, o.entry(), content)
	require.Len(t, o.ranges(), 2)
}

// The server switches to a different file of the same length after the interruption.
func TestFetch_RestartsWhenSourceChanges(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before string
		after  string
	}{
		"strong ETag": {`"one"`, `"two"`},
		"no ETag":     {"", ""},
		"weak ETag":   {`W/"one"`, `W/"one"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			content := randomBytes(5, 2*megabyte)
			o, p := newOrigin(t, randomBytes(6, 2*megabyte)), newPool()
			o.etag, o.abortAfter = c.before, []int{megabyte}
			o.afterResponse = func() {
				o.mu.Lock()
				defer o.mu.Unlock()
				o.content, o.etag = content, c.after
			}
			entry := entryOf(o.URL, content)
			require.NoError(t, fetch(t, p, entry))
			p.requireImage(t, entry, content)
			for _, requests := range o.ranges() {
				require.NotContains(t, requests, "W/", "If-Range must not use a weak ETag")
			}
		})
	}
}

func TestFetch_ClassifiesSourceErrors(t *testing.T) {
	t.Parallel()
	content := randomBytes(7, megabyte)
	for name, c := range map[string]struct {
		fault    func(*origin, *image.Entry)
		class    providers.Class
		wantText []string
	}{
		"not found": {func(o *origin, _ *image.Entry) { o.status = 404 }, providers.ErrPermanent, []string{"404 Not Found"}},
		"forbidden": {func(o *origin, _ *image.Entry) { o.status = 403 }, providers.ErrPermanent, []string{"403 Forbidden"}},
		"throttled": {func(o *origin, _ *image.Entry) { o.status = 429 }, providers.ErrTransient, []string{"429"}},
		"overload":  {func(o *origin, _ *image.Entry) { o.status = 503 }, providers.ErrTransient, []string{"503"}},
		"no server": {func(o *origin, _ *image.Entry) { o.Close() }, providers.ErrTransient, []string{"refused"}},
		"unexpected range error": {
			func(o *origin, _ *image.Entry) { o.status = 416 }, providers.ErrPermanent, []string{"416"},
		},
		"wrong digest": {
			func(_ *origin, e *image.Entry) { e.SHA256 = strings.Repeat("ab", 32) }, providers.ErrPermanent,
			[]string{digest(content), strings.Repeat("ab", 32)},
		},
		"wrong size": {
			func(_ *origin, e *image.Entry) { e.Size = 5 }, providers.ErrPermanent, []string{"1048576 bytes", "size is 5"},
		},
		"no length": {
			func(o *origin, _ *image.Entry) { o.chunked = true }, providers.ErrPermanent, []string{"Content-Length"},
		},
		"shorter than the configured size": {
			func(o *origin, e *image.Entry) { o.chunked, e.Size = true, megabyte+1 }, providers.ErrPermanent,
			[]string{"has 1048576 bytes", "size is 1048577"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, p := newOrigin(t, content), newPool()
			entry := o.entry()
			entry.URL = strings.Replace(entry.URL, "http://", "http://user:s3cret@", 1) + "?token=s3cret"
			c.fault(o, &entry)
			err := fetch(t, p, entry)
			require.ErrorIs(t, err, c.class)
			for _, text := range append(c.wantText, "debian-12", strings.TrimPrefix(o.URL, "http://")+"/debian-12.qcow2") {
				require.ErrorContains(t, err, text)
			}
			require.NotContains(t, err.Error(), "s3cret")
			p.requireNoImage(t, entry)
		})
	}
}

func TestFetch_DeletesVolumeOnDigestMismatch(t *testing.T) {
	t.Parallel()
	o, p := newOrigin(t, randomBytes(8, megabyte)), newPool()
	entry := o.entry()
	entry.SHA256 = strings.Repeat("ab", 32)
	require.Error(t, fetch(t, p, entry))
	require.Empty(t, p.names())
}

// The server sends more than Size bytes.
func TestFetch_UsesSizeWithoutContentLength(t *testing.T) {
	t.Parallel()
	content := randomBytes(9, megabyte-7)
	o, p := newOrigin(t, append(randomBytes(9, megabyte-7), 1, 2, 3)), newPool()
	o.chunked = true
	entry := entryOf(o.URL, content)
	entry.Size = megabyte - 7
	require.NoError(t, fetch(t, p, entry))
	p.requireImage(t, entry, content)
}

func TestFetch_RedactsRedirectURL(t *testing.T) {
	t.Parallel()
	o, p := newOrigin(t, nil), newPool()
	target := newOrigin(t, nil)
	target.Config.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	o.Config.Handler = http.RedirectHandler(target.URL+"/x?signature=s3cret", http.StatusFound)
	err := fetch(t, p, o.entry())
	require.ErrorIs(t, err, providers.ErrTransient)
	require.NotContains(t, err.Error(), "s3cret")
}

func TestFetch_ClassifiesPoolErrors(t *testing.T) {
	t.Parallel()
	content := randomBytes(10, 2*megabyte)
	for name, c := range map[string]struct {
		fault       func(*fakePool)
		class       providers.Class
		wantText    string
		wantVolumes int
	}{
		"insufficient space": {
			func(p *fakePool) { p.free = megabyte }, providers.ErrQuotaExceeded, "2097152 more bytes", 1,
		},
		"disk fills during upload": {
			func(p *fakePool) { p.onUpload = func(string) { p.update(func() { p.free = megabyte }) } },
			providers.ErrQuotaExceeded, "No space left on device", 0,
		},
		"full disk reported as success": {
			func(p *fakePool) {
				p.hidesDiskFull, p.onUpload = true, func(string) { p.update(func() { p.free = megabyte }) }
			},
			providers.ErrQuotaExceeded, "no space left on device", 0,
		},
		"corrupt storage": {
			func(p *fakePool) { p.corrupts = true }, providers.ErrTransient, "was stored but", 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, p := newOrigin(t, content), newPool()
			c.fault(p)
			err := fetch(t, p, o.entry())
			require.ErrorIs(t, err, c.class)
			require.ErrorContains(t, err, c.wantText)
			require.ErrorContains(t, err, "host-a")
			p.requireNoImage(t, o.entry())
			require.Len(t, p.names(), c.wantVolumes, "%v", p.names())
		})
	}
}

func (p *fakePool) update(mutate func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	mutate()
}

func TestFetch_PreservesLibvirtErrors(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"lookup", "list", "create", "length", "info", "write", "download"} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			o, p := newOrigin(t, randomBytes(11, megabyte)), newPool()
			refused := libvirt.Error{Code: 55, Message: "storage pool 'default' is not active"}
			p.failures[method] = refused
			err := fetch(t, p, o.entry())
			var libvirtErr libvirt.Error
			require.ErrorAs(t, err, &libvirtErr)
			require.Equal(t, refused, libvirtErr)
		})
	}
}

func TestFetch_RecoversFromCrash(t *testing.T) {
	t.Parallel()
	content := randomBytes(12, 2*megabyte)
	entry := entryOf("", content)
	name := entry.Volume()
	for label, files := range map[string]map[string][]byte{
		"an empty volume":                 {name: {}},
		"partial image":                   {name: content[:megabyte]},
		"all but the last byte":           {name: content[:len(content)-1]},
		"complete image without marker":   {name: content},
		"marker without image":            {name + ".complete": {}},
		"wrong partial content":           {name: randomBytes(13, megabyte)},
		"wrong content of the right size": {name: randomBytes(13, 2*megabyte)},
		"oversized volume":                {name: append(randomBytes(12, 2*megabyte), 1)},
		"empty pool":                      {},
	} {
		t.Run(label, func(t *testing.T) {
			t.Parallel()
			o, p := newOrigin(t, content), newPool()
			for file, bytes := range files {
				p.put(file, bytes)
			}
			_, found, err := image.Find(t.Context(), p, libvirt.StoragePool{}, o.entry())
			require.NoError(t, err)
			require.False(t, found)
			p.onUpload = func(string) {
				_, found, err := image.Find(t.Context(), p, libvirt.StoragePool{}, o.entry())
				require.NoError(t, err)
				require.False(t, found, "Find must ignore a partial image")
			}
			require.NoError(t, fetch(t, p, o.entry()))
			p.requireImage(t, o.entry(), content)
		})
	}
}

func TestFetch_RefreshesStalePool(t *testing.T) {
	t.Parallel()
	content := randomBytes(14, megabyte)
	o, p := newOrigin(t, content), newPool()
	p.put(o.entry().Volume(), content[:1000])
	p.hidden[o.entry().Volume()] = true
	require.NoError(t, fetch(t, p, o.entry()))
	p.requireImage(t, o.entry(), content)
}

func TestFetch_ReadsLocalFile(t *testing.T) {
	t.Parallel()
	content := randomBytes(15, megabyte)
	path := filepath.Join(t.TempDir(), "base.img")
	require.NoError(t, os.WriteFile(path, content, 0o600))
	for _, url := range []string{path, "file://" + path} {
		p := newPool()
		p.put(entryOf(url, content).Volume(), content[:5000])
		require.NoError(t, fetch(t, p, entryOf(url, content)), url)
		p.requireImage(t, entryOf(url, content), content)
	}
	for name, url := range map[string]string{"no file": path + ".none", "a directory": filepath.Dir(path)} {
		err := fetch(t, newPool(), entryOf(url, content))
		require.ErrorIs(t, err, providers.ErrPermanent, name)
		require.ErrorContains(t, err, url)
	}
}

func TestFetch_CreatesSpan(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewSpanRecorder()
	tracer := trace.NewTracerProvider(trace.WithSpanProcessor(spans)).Tracer("test")
	ctx, parent := tracer.Start(t.Context(), "provider.prepare")
	o, p := newOrigin(t, randomBytes(16, megabyte)), newPool()
	f := image.New(nil)
	require.NoError(t, f.Fetch(ctx, p.host(), o.entry()))
	require.NoError(t, f.Close())
	require.Len(t, spans.Ended(), 1)
	require.Equal(t, "kvm.image", spans.Ended()[0].Name())
	require.Equal(t, parent.SpanContext().SpanID(), spans.Ended()[0].Parent().SpanID())
}

func TestFetch_SharesOneDownload(t *testing.T) {
	t.Parallel()
	content := randomBytes(17, megabyte)
	o, p := newOrigin(t, content), newPool()
	f := image.New(nil)
	unblock := make(chan struct{})
	p.onUpload = func(string) { <-unblock } // hold the upload until all callers have joined
	var callers, notified sync.WaitGroup
	for range 20 {
		notified.Add(1)
		first := sync.OnceFunc(notified.Done)
		ctx := providers.WithProgress(t.Context(), func(int64, int64, string) { first() })
		callers.Go(func() { require.NoError(t, f.Fetch(ctx, p.host(), o.entry())) })
	}
	require.Eventually(t, func() bool { return f.Waiting() == 20 }, waitFor, tick)
	close(unblock)
	callers.Wait()
	notified.Wait()
	require.Len(t, o.ranges(), 1)
	p.requireImage(t, o.entry(), content)
	require.NoError(t, f.Close())
}

func TestFetch_SurvivesOneCallerCancelling(t *testing.T) {
	t.Parallel()
	content := randomBytes(18, megabyte)
	o, p := newOrigin(t, content), newPool()
	f := image.New(nil)
	unblock := make(chan struct{})
	p.onUpload = func(string) { <-unblock }
	first, cancel := context.WithCancel(t.Context())
	cancelled, completed := make(chan error, 1), make(chan error, 1)
	go func() { cancelled <- f.Fetch(first, p.host(), o.entry()) }()
	require.Eventually(t, func() bool { return f.Waiting() == 1 }, waitFor, tick)
	go func() { completed <- f.Fetch(t.Context(), p.host(), o.entry()) }()
	require.Eventually(t, func() bool { return f.Waiting() == 2 }, waitFor, tick)
	cancel()
	require.ErrorIs(t, <-cancelled, context.Canceled)
	close(unblock)
	require.NoError(t, <-completed)
	require.Len(t, o.ranges(), 1)
	p.requireImage(t, o.entry(), content)
	require.NoError(t, f.Close())
}

func TestFetch_CancelsStuckUpload(t *testing.T) {
	t.Parallel()
	content := randomBytes(19, megabyte)
	o, p := newOrigin(t, content), newPool()
	stuck := make(chan struct{})
	p.stuck = stuck
	t.Cleanup(func() { close(stuck) })
	f := image.New(nil)
	started := make(chan struct{})
	p.onUpload = func(string) { close(started) }
	ctx, cancel := context.WithCancel(t.Context())
	cancelled := make(chan error, 1)
	go func() { cancelled <- f.Fetch(ctx, p.host(), o.entry()) }()
	<-started
	cancel()
	require.ErrorIs(t, <-cancelled, context.Canceled)
	require.Eventually(t, func() bool { return len(p.names()) == 1 }, waitFor, tick, "the lease must be released")
	require.NoError(t, f.Close())
	p.requireNoImage(t, o.entry())
	p.update(func() { p.stuck, p.onUpload = nil, nil })
	require.NoError(t, fetch(t, p, o.entry()))
	p.requireImage(t, o.entry(), content)
}
