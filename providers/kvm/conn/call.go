package conn

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/digitalocean/go-libvirt"
)

// closeCauseWait is how long to wait for a more specific error after a connection fails.
const closeCauseWait = 2 * exitWait

// call is one invocation of a caller's function on a link.
type call struct {
	link      *link
	result    chan outcome
	done      chan struct{} // closed when the function returns
	abandoned bool          // the caller stopped waiting; guarded by Host.mu
}

type outcome struct {
	err      error
	panicked any
}

var errGoexit = errors.New("the call exited its goroutine")

// call runs fn in a goroutine and waits until it returns, ctx is done or the link closes.
func (h *Host) call(ctx context.Context, l *link, fn func(*libvirt.Libvirt) error) error {
	c := &call{link: l, result: make(chan outcome, 1), done: make(chan struct{})}
	go h.run(c, fn)
	select {
	case o := <-c.result:
		return h.complete(c, o)
	case <-ctx.Done():
	case <-l.done: // go-libvirt fails pending RPCs, possibly with a more specific error
		select {
		case o := <-c.result:
			return h.complete(c, o)
		case <-ctx.Done():
		case <-time.After(closeCauseWait):
		}
	}
	if o, returned := h.abandon(c); returned {
		return h.complete(c, o)
	}
	if ctx.Err() != nil {
		return h.stageError(ctx, StageRPC, Timeout, ctx.Err())
	}
	return h.lostError(l.cause)
}

func (h *Host) run(c *call, fn func(*libvirt.Libvirt) error) {
	o := outcome{err: errGoexit}
	defer func() {
		o.panicked = recover()
		c.result <- o
		h.markReturned(c)
	}()
	o.err = fn(c.link.libvirt)
}

// markReturned records that c's function returned and updates the abandoned counts.
func (h *Host) markReturned(c *call) {
	h.mu.Lock()
	defer h.mu.Unlock()
	close(c.done)
	if c.abandoned {
		c.link.abandoned--
		h.abandoned--
	}
}

// complete releases the link and delivers the outcome to a waiting caller.
func (h *Host) complete(c *call, o outcome) error {
	h.mu.Lock()
	h.release(c.link)
	h.mu.Unlock()
	if o.panicked != nil {
		panic(o.panicked)
	}
	return h.translateError(c.link, o.err)
}

// translateError maps go-libvirt's various errors for a closed connection to ConnectionLost.
func (h *Host) translateError(l *link, err error) error {
	closed := l.isClosed()
	switch {
	case err == nil, isLibvirtError(err):
		return err
	case errors.Is(err, errLost), errors.Is(err, libvirt.ErrInterrupted), closed && errors.Is(err, syscall.EINVAL):
		if closed && l.cause != nil {
			err = fmt.Errorf("%w: %w", err, l.cause)
		}
		return h.lostError(err)
	}
	return err
}

func (h *Host) lostError(err error) error {
	return &Error{h.config.Host, StageRPC, ConnectionLost, "", err}
}

// abandon stops waiting for c. If c has just finished, it returns the outcome and true instead.
func (h *Host) abandon(c *call) (outcome, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	select {
	case o := <-c.result:
		return o, true
	default:
	}
	c.abandoned = true
	c.link.abandoned++
	h.abandoned++
	h.release(c.link)
	if c.link.abandoned >= max(1, h.config.MaxAbandoned/4) {
		h.retire(c.link)
	}
	go h.monitorAbandoned(c)
	return outcome{}, false
}

// monitorAbandoned pings libvirt, then retires the link if c is still running after StuckAfter.
func (h *Host) monitorAbandoned(c *call) {
	c.link.ping()
	select {
	case <-c.done:
	case <-c.link.done:
	case <-time.After(h.config.StuckAfter):
		h.mu.Lock()
		h.retire(c.link)
		h.mu.Unlock()
	}
}
