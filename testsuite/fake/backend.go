package fake

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// backend simulates a cloud API. It is shared across Reopen and returns unclassified
// *BackendError values. The methods in this file require mu to be held.
type backend struct {
	mu        sync.Mutex
	instances map[string]*instance // by ID
	volumes   map[string]*volume   // by <location>/<name>
	requests  []providers.CreateRequest
	address   netip.Addr    // last address assigned
	failNext  *asyncFailure // applied to the next create
	clock     time.Time     // last value returned by now
	changed   chan struct{}
	nameLocks nameLocks
	faultState
}

// instance is the backend's record of an instance.
type instance struct {
	providers.Instance
	loc, name    string
	key          int
	attempt      int
	cascade      bool // delete the volume with the instance
	hidden       bool // visible only to Create
	lag          int  // remaining reads that miss the instance
	polls        int  // since the last state change
	ipDiscovered bool
	neverStarted bool          // the provisioning marker
	locked       bool          // held by a backend task
	failed       *asyncFailure // set if the create failed after being accepted
}

// volume is the secondary resource of an instance.
type volume struct {
	providers.Leftover
	loc, name string
	key       int
}

type asyncFailure struct {
	class providers.Class
	text  string
}

func newBackend() *backend {
	return &backend{
		instances: map[string]*instance{}, volumes: map[string]*volume{},
		address: netip.AddrFrom4([4]byte{127, 0, 0, 0}), changed: make(chan struct{}),
		nameLocks: nameLocks{held: map[string]chan struct{}{}},
	}
}

// BackendError is an error response from the simulated backend.
type BackendError struct {
	Status   int
	Code     string
	Resource string // the kind of resource that the error refers to
	Message  string
}

// Error implements error.
func (e *BackendError) Error() string {
	return fmt.Sprintf("%d %s %s: %s", e.Status, e.Code, e.Resource, e.Message)
}

// insert adds an instance, unless the name or the key is taken.
func (b *backend) insert(i *instance) error {
	if b.full {
		return errFull()
	}
	for _, other := range b.instances {
		if other.loc == i.loc && (other.name == i.name || i.key != 0 && other.key == i.key) {
			return errExists(i.name)
		}
	}
	i.lag = b.lag
	b.instances[i.ID] = i
	b.notify()
	return nil
}

// findByName returns the named instance in loc, or nil.
func (b *backend) findByName(loc, name string) *instance {
	for _, i := range b.instances {
		if i.loc == loc && i.name == name {
			return i
		}
	}
	return nil
}

// visible reports whether a read returns i. Each call uses up one lagging read.
func (b *backend) visible(i *instance) bool {
	if i.lag > 0 {
		i.lag--
		return false
	}
	return !i.hidden
}

// freeKey returns the lowest unused key in loc without reserving it.
func (b *backend) freeKey(loc string) int {
	for key := firstKey; ; key++ {
		taken := false
		for _, i := range b.instances {
			taken = taken || i.loc == loc && i.key == key
		}
		for _, v := range b.volumes {
			taken = taken || v.loc == loc && v.key == key
		}
		if !taken {
			return key
		}
	}
}

const firstKey = 100

// drop removes an instance and, with cascade, its volume.
func (b *backend) drop(i *instance) {
	delete(b.instances, i.ID)
	if i.cascade {
		delete(b.volumes, i.loc+"/"+i.name)
	}
	b.notify()
}

// start assigns an address and sets the instance to Running.
func (b *backend) start(i *instance) {
	b.address = b.address.Next()
	i.IP, i.State, i.Reason = b.address.String(), providers.StateRunning, ""
	i.neverStarted, i.polls = false, 0
	b.notify()
}

// now returns a strictly increasing time.
func (b *backend) now() time.Time {
	if now := time.Now(); now.After(b.clock) {
		b.clock = now
	} else {
		b.clock = b.clock.Add(time.Microsecond)
	}
	return b.clock
}

// notify wakes the calls that are waiting for a state change.
func (b *backend) notify() {
	close(b.changed)
	b.changed = make(chan struct{})
}

func (b *backend) count(loc string) (n int) {
	for _, i := range b.instances {
		if i.loc == loc {
			n++
		}
	}
	return n
}

// list returns copies of the visible instances in loc, sorted by ID.
func (b *backend) list(loc string) (all []*instance) {
	for _, id := range slices.Sorted(maps.Keys(b.instances)) {
		if i := b.instances[id]; i.loc == loc && b.visible(i) {
			snapshot := *i
			all = append(all, &snapshot)
		}
	}
	return all
}

// orphanVolumes returns the volumes in loc that have no marked instance and no create in
// progress.
func (b *backend) orphanVolumes(loc string) (all []*volume) {
	for _, path := range slices.Sorted(maps.Keys(b.volumes)) {
		v := b.volumes[path]
		i := b.findByName(loc, v.name)
		if v.loc == loc && (i == nil || i.UID == "" && i.Installation == "") && !b.nameLocks.busy(v.name) {
			snapshot := *v
			all = append(all, &snapshot)
		}
	}
	return all
}
