package robots

import (
	"context"
	"errors"
)

// Requester names the clients that have the same exits, so that a fetch that fails for one would fail for the others.
type Requester string

// FetchFunc gets an origin's file for an agent. If the site is at fault, its error is a *Failure.
type FetchFunc func(ctx context.Context, agent string) (*File, error)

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
	queue   []*fetch // the first is under way
	waiters int
	cancel  context.CancelFunc
}

type fetch struct {
	who     Requester
	run     FetchFunc
	waiters int

	done   chan struct{} // closed once the fields below are set
	status Status
	err    error
}

// Load returns a Status that is not due, and fetches the file if that is needed. Its error is that of ctx, or one of
// run other than a *Failure. Such an error is not cached.
func (c *Cache) Load(ctx context.Context, origin Origin, who Requester, run FetchFunc) (Status, error) {
	c.mu.Lock()
	if status := c.status(origin, who); !status.Due {
		c.mu.Unlock()
		return status, nil
	}
	key := loadKey{origin, c.agent}
	l, f := c.join(key, who, run) //nolint:contextcheck // the load outlives the request that starts it
	c.mu.Unlock()

	defer c.leave(key, l, f)
	select {
	case <-f.done:
		return f.status, f.err
	case <-ctx.Done():
		return Status{}, ctx.Err()
	}
}

// join needs the lock.
func (c *Cache) join(key loadKey, who Requester, run FetchFunc) (*load, *fetch) {
	l := c.loads[key]
	if l == nil {
		ctx, cancel := context.WithCancel(context.Background())
		l = &load{cancel: cancel}
		c.loads[key] = l
		go c.work(ctx, key, l)
	}
	l.waiters++
	for _, f := range l.queue {
		if f.who == who {
			f.waiters++
			return l, f
		}
	}
	f := &fetch{who: who, run: run, waiters: 1, done: make(chan struct{})}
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
		if f.status.Due && f.waiters > 0 {
			c.mu.Unlock()
			file, err := f.run(ctx, key.agent)
			c.mu.Lock()

			failure, isSitesFault := errors.AsType[*Failure](err)
			switch {
			case err == nil:
				f.status = c.store(key, f.who, file, nil)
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
