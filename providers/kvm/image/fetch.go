package image

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/egressfleet/egressfleet/internal/base/keepalive"
	"github.com/egressfleet/egressfleet/providers"
)

// maxConcurrentFetches bounds memory use. Each transfer buffers one libvirt packet of up to 4
// MiB in each direction.
const maxConcurrentFetches = 4

// Host is the destination of a fetch.
type Host struct {
	Name string // configured name
	Pool libvirt.StoragePool
	// Do runs fn on a connection to the host. It must return when ctx is done, even if fn is
	// blocked. A dedicated connection keeps the transfer from delaying other calls.
	Do func(ctx context.Context, fn func(API) error) error
}

// Fetcher copies images to hosts. It is safe for concurrent use.
type Fetcher struct {
	client *http.Client
	slots  chan struct{}

	mu      sync.Mutex
	flights map[string]*flight
	// validators holds the If-Range value of each partial download, by job key.
	validators map[string]string
	closed     bool
}

// New returns a Fetcher that downloads with client. A nil client selects a default with a 30s
// response header timeout.
func New(client *http.Client) *Fetcher {
	if client == nil {
		transport := &http.Transport{
			Proxy: nil, DisableCompression: true,
			TLSHandshakeTimeout: 10 * time.Second, ResponseHeaderTimeout: 30 * time.Second, IdleConnTimeout: time.Minute,
		}
		keepalive.Enable(transport, 30*time.Second)
		client = &http.Client{Transport: transport}
	}
	return &Fetcher{
		client: client, slots: make(chan struct{}, maxConcurrentFetches),
		flights: map[string]*flight{}, validators: map[string]string{},
	}
}

// flight is a fetch in progress, shared by its callers.
type flight struct {
	done   chan struct{}
	err    error // valid once done is closed
	cancel context.CancelFunc

	mu        sync.Mutex
	listeners map[int]providers.ProgressFunc
	nextID    int
	abandoned bool // the last listener has left
}

// Fetch returns once the image is complete on host, and reports through providers.Progress
// meanwhile (contract §2.5). Concurrent calls for the same volume and host share one transfer,
// which is cancelled when the last caller leaves. An interrupted download resumes within the
// call while it makes progress, and otherwise in a later call.
//
// The error is an *Error, a connection error or a libvirt error.
func (f *Fetcher) Fetch(ctx context.Context, host Host, entry Entry) error {
	if err := entry.Validate(); err != nil {
		return &Error{Class: providers.ErrPermanent, Err: err}
	}
	report := func(done, total int64, label string) { providers.Progress(ctx, done, total, label) }
	for {
		fl, leave := f.join(ctx, host, entry, report)
		select {
		case <-fl.done:
		case <-ctx.Done():
		}
		leave()
		switch {
		case ctx.Err() != nil:
			return entry.errorf(providers.ErrTransient, "on host %s: %w", host.Name, ctx.Err())
		case !errors.Is(fl.err, errAbandoned):
			return fl.err
		case f.isClosed():
			return entry.errorf(providers.ErrTransient, "on host %s: the provider is being closed", host.Name)
		}
	}
}

// errAbandoned is the result of a cancelled flight. A caller that joined it too late starts a
// new one.
var errAbandoned = errors.New("image fetch abandoned")

func (f *Fetcher) join(ctx context.Context, host Host, entry Entry, report providers.ProgressFunc) (*flight, func()) {
	key := host.Name + "\x00" + host.Pool.Name + "\x00" + entry.Volume()
	f.mu.Lock()
	defer f.mu.Unlock()
	fl, exists := f.flights[key]
	if !exists {
		jobCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		fl = &flight{done: make(chan struct{}), cancel: cancel, listeners: map[int]providers.ProgressFunc{}}
		f.flights[key] = fl
		j := &job{fetcher: f, host: host, entry: entry, key: key, leaseID: newLeaseID(), report: fl.broadcast}
		go f.run(jobCtx, fl, j)
	}
	return fl, fl.listen(report)
}

func (f *Fetcher) run(ctx context.Context, fl *flight, j *job) {
	err := j.run(ctx)
	if ctx.Err() != nil {
		err = errAbandoned
	}
	f.mu.Lock()
	delete(f.flights, j.key)
	f.mu.Unlock()
	fl.err = err
	fl.cancel()
	close(fl.done)
}

// listen registers a caller and returns a function that unregisters it.
func (fl *flight) listen(report providers.ProgressFunc) (leave func()) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	if fl.abandoned { // the caller waits for this flight to stop, then retries
		return func() {}
	}
	id := fl.nextID
	fl.nextID++
	fl.listeners[id] = report
	return func() {
		fl.mu.Lock()
		defer fl.mu.Unlock()
		delete(fl.listeners, id)
		fl.abandoned = len(fl.listeners) == 0
		if fl.abandoned {
			fl.cancel()
		}
	}
}

func (fl *flight) broadcast(done, total int64, label string) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	for _, report := range fl.listeners {
		report(done, total, label)
	}
}

// Close cancels all fetches and waits for them to stop.
func (f *Fetcher) Close() error {
	f.mu.Lock()
	f.closed = true
	running := make([]*flight, 0, len(f.flights))
	for _, fl := range f.flights {
		running = append(running, fl)
	}
	f.mu.Unlock()
	for _, fl := range running {
		fl.cancel()
		<-fl.done
	}
	f.client.CloseIdleConnections()
	return nil
}

func (f *Fetcher) isClosed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closed
}

func (f *Fetcher) validator(key string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.validators[key]
}

func (f *Fetcher) setValidator(key, validator string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if validator == "" {
		delete(f.validators, key)
		return
	}
	f.validators[key] = validator
}
