package image

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

// A lease is an empty volume named <image volume><leaseInfix><random ID> that allows one process
// to write the image. A worker creates its lease, lists the pool and backs off if it sees
// another, so two never proceed together. A waiter removes a lease once the image has not grown
// for staleAfter. The holder checks its lease before each upload or delete, in case it was only
// slow.
const leaseInfix = ".fetching-"

const (
	// staleAfter must exceed stallAfter, so that a live holder gives up first.
	staleAfter = 3 * time.Minute
	// leasePoll is the maximum interval between checks on another worker's progress.
	leasePoll      = 5 * time.Second
	releaseTimeout = 10 * time.Second
)

func (j *job) leaseName() string { return j.entry.Volume() + leaseInfix + j.leaseID }

// acquire tries to take the lease. It returns "" on success, or the name of the competing lease.
func (j *job) acquire(ctx context.Context) (other string, err error) {
	return call(ctx, j.host, func(api API) (string, error) {
		if other, err := j.otherLease(api); other != "" || err != nil {
			return other, err
		}
		if _, _, err := create(api, j.host.Pool, j.leaseName()); err != nil {
			return "", err
		}
		other, err := j.otherLease(api)
		if other != "" {
			err = remove(api, j.host.Pool, j.leaseName())
		}
		return other, err
	})
}

func (j *job) otherLease(api API) (string, error) {
	leases, err := listVolumes(api, j.host.Pool, j.entry.Volume()+leaseInfix)
	leases = slices.DeleteFunc(leases, func(name string) bool { return name == j.leaseName() })
	if err != nil || len(leases) == 0 {
		return "", err
	}
	return leases[0], nil
}

// checkLease returns errTakenOver if the job has lost its lease.
func (j *job) checkLease(api API) error {
	_, found, err := lookup(api, j.host.Pool, j.leaseName())
	if err == nil && !found {
		return errTakenOver
	}
	return err
}

// release removes the lease, even if ctx is done.
func (j *job) release(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	return j.host.Do(ctx, func(api API) error { return remove(api, j.host.Pool, j.leaseName()) })
}

// wait blocks until the other lease is released, or removes it once it is stale.
func (j *job) wait(ctx context.Context, other string) error {
	size, lastGrowth := int64(-1), time.Now()
	for {
		current, err := j.pollProgress(ctx, other)
		if err != nil || current < 0 {
			return err
		}
		if current != size {
			size, lastGrowth = current, time.Now()
		}
		if time.Since(lastGrowth) >= staleAfter {
			return j.host.Do(ctx, func(api API) error { return remove(api, j.host.Pool, other) })
		}
		j.report(current, 0, "image "+j.entry.Name+" (being fetched by another worker)")
		delay := leasePoll/2 + rand.N(leasePoll/2) //nolint:gosec // jitter
		if err := sleep.For(ctx, delay); err != nil {
			return err
		}
	}
}

// pollProgress returns the bytes uploaded so far, or -1 if the other lease is gone.
func (j *job) pollProgress(ctx context.Context, other string) (int64, error) {
	return call(ctx, j.host, func(api API) (int64, error) {
		if _, found, err := lookup(api, j.host.Pool, other); err != nil || !found {
			return -1, err
		}
		volume, found, err := lookup(api, j.host.Pool, j.entry.Volume())
		if err != nil || !found {
			return 0, err
		}
		return storedSize(api, volume)
	})
}

// call runs fn on the host and returns its result. The result goes through a channel because
// Host.Do may return while fn is still running.
func call[T any](ctx context.Context, host Host, fn func(API) (T, error)) (T, error) {
	result := make(chan T, 1)
	err := host.Do(ctx, func(api API) error {
		value, err := fn(api)
		result <- value
		return err
	})
	if err != nil {
		var zero T
		return zero, err
	}
	return <-result, nil
}
