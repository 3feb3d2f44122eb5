package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

const (
	// stallAfter is how long a transfer may make no progress.
	stallAfter = time.Minute
	// maxUploadPacket limits packet size, in bytes. With larger packets go-libvirt can miss a
	// disk-full error.
	maxUploadPacket = 256 << 10
)

var (
	errTakenOver = errors.New("another worker has taken over")
	errStalled   = fmt.Errorf("transfer stalled for %s", stallAfter)
)

// watchdog returns a context that is cancelled if heartbeat is not called for stallAfter.
func watchdog(ctx context.Context) (watched context.Context, heartbeat, stop func()) {
	watched, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(stallAfter, func() { cancel(errStalled) })
	return watched, func() { timer.Reset(stallAfter) }, func() { timer.Stop(); cancel(nil) }
}

// wrapStall replaces err with errStalled if the watchdog cancelled ctx.
func (j *job) wrapStall(ctx context.Context, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), errStalled) {
		return j.entry.errorf(providers.ErrTransient, "on host %s: %w", j.host.Name, errStalled)
	}
	return err
}

// uploadReader reads a fixed number of bytes in small packets, hashing them and reporting
// progress.
type uploadReader struct {
	src       io.Reader
	sum       hash.Hash
	heartbeat func()
	ctxErr    func() error
	report    func(done int64)

	mu              sync.Mutex // go-libvirt may keep reading after the upload call returns
	remaining, done int64
	err             error
}

// Read returns io.EOF after the last expected byte, or io.ErrUnexpectedEOF if the source is
// shorter.
func (r *uploadReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.remaining == 0 && r.err == nil {
		return 0, io.EOF
	}
	if err := cmp.Or(r.err, r.ctxErr()); err != nil {
		r.err = err
		return 0, err
	}
	n, err := r.src.Read(p[:min(int64(len(p)), maxUploadPacket, r.remaining)])
	r.sum.Write(p[:n])
	r.remaining -= int64(n)
	r.done += int64(n)
	if n > 0 {
		r.heartbeat()
		r.report(r.done)
	}
	if errors.Is(err, io.EOF) {
		err = nil
		if r.remaining > 0 {
			err = io.ErrUnexpectedEOF
		}
	}
	r.err = err
	return n, err
}

// failure returns the offset reached and the source's error, if any.
func (r *uploadReader) failure() (done int64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.done, r.err
}

// digester hashes the bytes written to it and reports progress.
type digester struct {
	hash.Hash
	done      int64
	heartbeat func()
	ctxErr    func() error
	report    func(done int64)
}

func (d *digester) Write(p []byte) (int, error) {
	if err := d.ctxErr(); err != nil {
		return 0, err
	}
	d.heartbeat()
	n, err := d.Hash.Write(p)
	d.done += int64(n)
	d.report(d.done)
	return n, err
}
