package poolrollouts

import (
	"slices"
	"time"
)

// drainTimeout is that of every member.
const drainTimeout = time.Second

// record lists instances in order of creation.
type record []instance

func (r record) filter(keep func(instance) bool) record {
	return slices.DeleteFunc(slices.Clone(r), func(i instance) bool { return !keep(i) })
}

func (r record) of(pool string) record {
	return r.filter(func(i instance) bool { return i.pool() == pool })
}

func (r record) on(provider string) record {
	return r.filter(func(i instance) bool { return i.Provider == provider })
}

// dead returns the instances that were lost with their provider.
func (r record) dead() record {
	return r.filter(func(i instance) bool { return !i.Died.IsZero() })
}

func (r record) createdSince(t time.Time) record {
	return r.filter(func(i instance) bool { return !i.Created.Before(t) })
}

// existing returns the instances at t, including those that are booting, draining or being deleted.
func (r record) existing(t time.Time) record {
	return r.filter(func(i instance) bool { return happened(i.Created, t) && !happened(i.Gone, t) })
}

// ready returns the instances that had become ready by t, and that their Pool had not taken out. It
// includes dead ones, because the loss of a provider is no breach of a budget.
func (r record) ready(t time.Time) record {
	return r.filter(func(i instance) bool { return happened(i.Dialled, t) && !happened(i.withdrawn(), t) })
}

// serving returns the ready instances whose proxy was alive at t.
func (r record) serving(t time.Time) record {
	return r.ready(t).filter(func(i instance) bool { return !happened(i.Died, t) })
}

// withdrawn returns the latest time at which its Pool can have taken the instance out. A drain has a
// fixed length, and the backend sees only its end.
func (i instance) withdrawn() time.Time {
	if i.Deleting.IsZero() {
		return time.Time{}
	}
	return i.Deleting.Add(-drainTimeout)
}

// changesSince returns t and every later time at which existing, ready or serving changes, in order.
func (r record) changesSince(t time.Time) []time.Time {
	times := []time.Time{t}
	for _, i := range r {
		times = append(times, i.Created, i.Dialled, i.Died, i.withdrawn(), i.Gone)
	}
	times = slices.DeleteFunc(times, func(at time.Time) bool { return at.Before(t) })
	slices.SortFunc(times, time.Time.Compare)
	return times
}

// happened reports whether an event had occurred by t.
func happened(event, t time.Time) bool { return !event.IsZero() && !event.After(t) }
