package robots

import (
	"context"
	"errors"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// Requester names the clients that have the same exits, so that a fetch that fails for one would fail for the others.
type Requester string

// FetchFunc gets an origin's file for an agent. If the site is at fault, its error is a *Failure.
type FetchFunc func(ctx context.Context, agent string) (*File, error)

// ErrNotNeeded lets the FetchFunc of Cache.Ask say that an earlier fetch has done its work.
var ErrNotNeeded = errors.New("the fetch is no longer needed")

type loadKey struct {
	origin Origin
	agent  string
}

// load is the work of getting one file for all who wait for it.
//
// It tries one Requester's fetch at a time, in the order of their arrival. Usually the first settles it for all. If
// that one fails for want of a working exit, only its own requests fail, and the next Requester's exits are tried.
//
// A load outlives any one request, but ends when the last has left. The gateway's limit on requests is therefore a
// limit on loads too.
type load struct {
	queue     []*fetch // the first is under way
	waiters   int
	cancel    context.CancelFunc
	unreached *proxyerr.Error // see NoteUnreached
}

// fetchKey is the same for the requests that can share a fetch.
type fetchKey struct {
	who     Requester
	isAsk   bool   // see Cache.Ask
	session string // of an ask
}

type fetch struct {
	fetchKey
	run     FetchFunc
	waiters int

	done   chan struct{} // closed once the fields below are set
	status Status
	err    error
}

// Load returns a Status that is not due, and fetches the file if that is needed. Its error means that ctx is done, or
// is one of run other than a *Failure. Such an error is not cached.
func (c *Cache) Load(ctx context.Context, origin Origin, who Requester, run FetchFunc) (Status, error) {
	return c.await(ctx, origin, fetchKey{who: who}, run)
}

// Ask is Load for a request that can use none of the exits in Status.Refused. It also fetches a file that is not due,
// for as long as its rules are unknown. session is the request's sticky id, which has an exit of its own.
func (c *Cache) Ask(ctx context.Context, origin Origin, who Requester, session string, run FetchFunc) (Status, error) {
	return c.await(ctx, origin, fetchKey{who: who, isAsk: true, session: session}, run)
}

func (k fetchKey) isNeeded(status Status) bool {
	return status.Due || (k.isAsk && status.RulesUnknown())
}

func (c *Cache) await(ctx context.Context, origin Origin, wanted fetchKey, run FetchFunc) (Status, error) {
	c.mu.Lock()
	if status := c.status(origin, wanted.who); !wanted.isNeeded(status) {
		c.mu.Unlock()
		return status, nil
	}
	key := loadKey{origin, c.agent}
	l, f := c.join(key, wanted, run) //nolint:contextcheck // the load outlives the request that starts it
	c.mu.Unlock()

	defer c.leave(key, l, f)
	select {
	case <-f.done:
		return f.status, f.err
	case <-ctx.Done():
		return Status{}, c.explainCancel(l, ctx.Err())
	}
}

// NoteUnreached records why a fetch has not reached its site so far, or nil. A request that stops waiting for the fetch
// then gets a proxyerr.ErrCanceled with that cause.
func (c *Cache) NoteUnreached(origin Origin, agent string, failure *proxyerr.Error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.loads[loadKey{origin, agent}]; l != nil {
		l.unreached = failure
	}
}

func (c *Cache) explainCancel(l *load, err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.unreached == nil {
		return err
	}
	explained := *proxyerr.ErrCanceled
	explained.Unreached = l.unreached.Unreached
	explained.Details = l.unreached.Phrase()
	return &explained
}

// join needs the lock.
func (c *Cache) join(key loadKey, wanted fetchKey, run FetchFunc) (*load, *fetch) {
	l := c.loads[key]
	if l == nil {
		ctx, cancel := context.WithCancel(context.Background())
		l = &load{cancel: cancel}
		c.loads[key] = l
		go c.work(ctx, key, l)
	}
	l.waiters++
	for _, f := range l.queue {
		if f.fetchKey == wanted {
			f.waiters++
			return l, f
		}
	}
	f := &fetch{fetchKey: wanted, run: run, waiters: 1, done: make(chan struct{})}
	l.queue = append(l.queue, f)
	return l, f
}

func (c *Cache) leave(key loadKey, l *load, f *fetch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f.waiters--
	l.waiters--
	if l.waiters == 0 {
		c.end(key, l)
	}
}

// end needs the lock.
func (c *Cache) end(key loadKey, l *load) {
	l.cancel()
	if c.loads[key] == l {
		delete(c.loads, key)
	}
}

// work settles each fetch of a load. It holds the lock, except during a fetch.
func (c *Cache) work(ctx context.Context, key loadKey, l *load) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.end(key, l)
	for len(l.queue) > 0 {
		f := l.queue[0]
		f.status = c.status(key.origin, f.who)
		if f.isNeeded(f.status) && f.waiters > 0 {
			c.mu.Unlock()
			file, err := f.run(ctx, key.agent)
			c.mu.Lock()

			failure, isSitesFault := errors.AsType[*Failure](err)
			switch {
			case errors.Is(err, ErrNotNeeded):
			case err == nil:
				f.status = c.store(key, f.who, file, nil)
			case isSitesFault && failure.IsDown && !failure.IsRedirected && !c.hasCopy(key.origin):
				f.err = failure.Cause // the next request tries again, as it would without the gateway
			case isSitesFault && ctx.Err() == nil:
				f.status = c.store(key, f.who, nil, failure)
			default:
				f.err = err
			}
		}
		l.queue = l.queue[1:]
		close(f.done)
	}
}

// hasCopy needs the lock.
func (c *Cache) hasCopy(origin Origin) bool {
	e := c.find(origin)
	return e != nil && e.file != nil
}
