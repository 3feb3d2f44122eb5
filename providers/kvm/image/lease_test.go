package image_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/image"
)

// mirror is an in-memory HTTP transport for use with synctest.
type mirror struct {
	content  []byte
	mu       sync.Mutex
	requests []string
	body     func(ctx context.Context, rest []byte) io.ReadCloser // optional override
}

func (m *mirror) RoundTrip(r *http.Request) (*http.Response, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	from := 0
	byteRange := r.Header.Get("Range")
	m.requests = append(m.requests, byteRange)
	resp := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Request: r}
	if _, err := fmt.Sscanf(byteRange, "bytes=%d-", &from); err == nil {
		resp.StatusCode = http.StatusPartialContent
		resp.Header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", from, len(m.content)-1, len(m.content)))
	}
	rest := m.content[from:]
	resp.ContentLength = int64(len(rest))
	resp.Body = io.NopCloser(bytes.NewReader(rest))
	if m.body != nil {
		resp.Body = m.body(r.Context(), rest)
	}
	return resp, nil
}

func (m *mirror) fetcher() *image.Fetcher { return image.New(&http.Client{Transport: m}) }

// stallingBody blocks at EOF until done is closed.
type stallingBody struct {
	io.Reader
	done <-chan struct{}
}

func (s stallingBody) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	if errors.Is(err, io.EOF) {
		<-s.done
		return 0, context.Canceled
	}
	return n, err
}

func (s stallingBody) Close() error { return nil }

func TestLease_TwoWorkersFetchOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		content := randomBytes(30, megabyte)
		m, p := &mirror{content: content}, newPool()
		entry := entryOf("https://mirror/a", content)
		unblock := make(chan struct{})
		p.onUpload = func(string) { <-unblock }
		first, second := make(chan error, 1), make(chan error, 1)
		go func() { first <- m.fetcher().Fetch(t.Context(), p.host(), entry) }()
		synctest.Wait()
		var label string
		ctx := providers.WithProgress(t.Context(), func(_, _ int64, w string) { label = w })
		go func() { second <- m.fetcher().Fetch(ctx, p.host(), entry) }()
		<-time.After(2 * time.Second)
		synctest.Wait()
		require.Contains(t, label, "being fetched by another worker")
		close(unblock)
		require.NoError(t, <-first)
		require.NoError(t, <-second)
		require.Len(t, m.requests, 1)
		p.requireImage(t, entry, content)
	})
}

func TestLease_TakesOverFromDeadWorker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		content := randomBytes(31, 2*megabyte)
		m, p := &mirror{content: content}, newPool()
		entry := entryOf("https://mirror/a", content)
		p.put(entry.Volume(), content[:megabyte])
		p.put(entry.Volume()+".fetching-gone", nil)
		start := time.Now()
		require.NoError(t, m.fetcher().Fetch(t.Context(), p.host(), entry))
		require.InDelta(t, 3*time.Minute, time.Since(start), float64(6*time.Second))
		require.Equal(t, []string{"bytes=1048576-"}, m.requests)
		p.requireImage(t, entry, content)
	})
}

func TestLease_WaitsForSlowWorker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		content := randomBytes(32, 10)
		m, p := &mirror{content: content}, newPool()
		entry := entryOf("https://mirror/a", content)
		lease := entry.Volume() + ".fetching-slow"
		p.put(lease, nil)
		done := make(chan error, 1)
		go func() { done <- m.fetcher().Fetch(t.Context(), p.host(), entry) }()
		for n := range content {
			p.put(entry.Volume(), content[:n+1])
			<-time.After(time.Minute)
		}
		require.Contains(t, p.names(), lease)
		p.put(entry.Volume()+".complete", nil)
		p.update(func() { delete(p.files, lease) })
		require.NoError(t, <-done)
		require.Empty(t, m.requests)
		p.requireImage(t, entry, content)
	})
}

func TestLease_StopsWritingAfterTakeover(t *testing.T) {
	t.Parallel()
	content := randomBytes(33, megabyte)
	m, p := &mirror{content: content}, newPool()
	entry := entryOf("https://mirror/a", content)
	m.body = func(_ context.Context, rest []byte) io.ReadCloser {
		for _, name := range p.names() {
			if strings.Contains(name, ".fetching-") {
				p.update(func() { delete(p.files, name) })
			}
		}
		return io.NopCloser(bytes.NewReader(rest))
	}
	err := m.fetcher().Fetch(t.Context(), p.host(), entry)
	require.ErrorContains(t, err, "another worker has taken over")
	require.Empty(t, p.content(entry.Volume()))
}

func TestFetch_ResumesAfterStall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		content := randomBytes(34, megabyte)
		m, p := &mirror{content: content}, newPool()
		entry := entryOf("https://mirror/a", content)
		m.body = func(ctx context.Context, rest []byte) io.ReadCloser {
			return stallingBody{bytes.NewReader(rest[:min(1000, len(rest))]), ctx.Done()}
		}
		done := make(chan error, 1)
		go func() { done <- m.fetcher().Fetch(t.Context(), p.host(), entry) }()
		<-time.After(90 * time.Second)
		synctest.Wait()
		require.Equal(t, []string{"", "bytes=1000-"}, m.requests, "a one-minute stall must trigger a new request")
		m.mu.Lock()
		m.body = nil
		m.mu.Unlock()
		require.NoError(t, <-done)
		p.requireImage(t, entry, content)
	})
}

func TestFetch_StallWithoutProgressIsTransient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		content := randomBytes(35, megabyte)
		m, p := &mirror{content: content}, newPool()
		entry := entryOf("https://mirror/a", content)
		m.body = func(ctx context.Context, _ []byte) io.ReadCloser {
			return stallingBody{strings.NewReader(""), ctx.Done()}
		}
		err := m.fetcher().Fetch(t.Context(), p.host(), entry)
		require.ErrorIs(t, err, providers.ErrTransient)
		require.ErrorContains(t, err, "transfer stalled for 1m0s")
		p.requireNoImage(t, entry)
	})
}

// slowReader returns one byte every 40 seconds.
type slowReader struct{ io.Reader }

func (d slowReader) Read(p []byte) (int, error) {
	<-time.After(40 * time.Second)
	return d.Reader.Read(p[:1])
}

func TestFetch_ToleratesSlowSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		content := randomBytes(36, 10)
		m, p := &mirror{content: content}, newPool()
		entry := entryOf("https://mirror/a", content)
		m.body = func(_ context.Context, rest []byte) io.ReadCloser {
			return io.NopCloser(slowReader{bytes.NewReader(rest)})
		}
		require.NoError(t, m.fetcher().Fetch(t.Context(), p.host(), entry))
		require.Len(t, m.requests, 1)
		p.requireImage(t, entry, content)
	})
}

func TestFetch_ResumesImmediatelyAfterEarlyEOF(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		content := randomBytes(37, megabyte)
		m, p := &mirror{content: content}, newPool()
		entry := entryOf("https://mirror/a", content)
		m.body = func(_ context.Context, rest []byte) io.ReadCloser {
			return io.NopCloser(bytes.NewReader(rest[:(len(rest)+1)/2]))
		}
		start := time.Now()
		require.NoError(t, m.fetcher().Fetch(t.Context(), p.host(), entry))
		require.Zero(t, time.Since(start))
		require.Equal(t, []string{"", "bytes=524288-"}, m.requests[:2])
		p.requireImage(t, entry, content)
	})
}
