package fake

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// Hook runs before or after a call. Its error replaces the call's result.
type Hook func(context.Context) error

// Failing returns a hook that always fails with the class.
func Failing(class providers.Class) Hook { return FailingWith(class, "injected") }

// FailingWith returns a hook that always fails with the class and the text.
func FailingWith(class providers.Class, text string) Hook {
	return func(context.Context) error { return &providers.Error{Class: class, Err: errors.New(text)} }
}

// Once returns a hook that fails with the class the first time only.
func Once(class providers.Class) Hook {
	var once sync.Once
	return func(ctx context.Context) (err error) {
		once.Do(func() { err = Failing(class)(ctx) })
		return err
	}
}

// Hanging is a hook that returns only when the call's context ends.
func Hanging(ctx context.Context) error {
	<-ctx.Done()
	return &providers.Error{Class: providers.ErrTransient, Err: ctx.Err()}
}

// Panicking returns a hook that panics, simulating a provider bug.
func Panicking(text string) Hook { return func(context.Context) error { panic(text) } }

// Delayed returns a hook that waits for d. Pass time.After under testing/synctest, or a manual
// clock's equivalent.
func Delayed(d time.Duration, after func(time.Duration) <-chan time.Time) Hook {
	return func(ctx context.Context) error {
		select {
		case <-after(d):
			return nil
		case <-ctx.Done():
			return Hanging(ctx)
		}
	}
}

// Gate blocks calls until a test opens it. Install it with Before(op, gate.Wait).
type Gate struct {
	arrived chan struct{}
	open    chan struct{}
	once    sync.Once
}

// NewGate returns a closed gate.
func NewGate() *Gate { return &Gate{arrived: make(chan struct{}), open: make(chan struct{})} }

// Wait is a hook that returns when the gate opens, or when the call's context ends.
func (g *Gate) Wait(ctx context.Context) error {
	select {
	case g.arrived <- struct{}{}:
	case <-g.open:
		return nil
	case <-ctx.Done():
		return Hanging(ctx)
	}
	select {
	case <-g.open:
		return nil
	case <-ctx.Done():
		return Hanging(ctx)
	}
}

// Arrived returns a channel that delivers one value for each blocked call.
func (g *Gate) Arrived() <-chan struct{} { return g.arrived }

// Open releases all current and future calls.
func (g *Gate) Open() { g.once.Do(func() { close(g.open) }) }
