package fleetsweeps

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

var (
	_ providers.Provider    = (*cloud)(nil)
	_ providers.Inventorier = (*cloud)(nil)
)

const providerName = "fake"

// Kinds of backend event.
const (
	created = "came"
	deleted = "deleted" // by a Delete call
	lost    = "lost"    // by fault injection
)

// event records the creation, deletion or loss of an instance. IP identifies the instance.
type event struct {
	At      time.Time
	Kind    string
	UID, IP string
}

// cloud is a backend whose instances each serve a proxy on their own loopback address.
type cloud struct {
	backend     *fake.Faults
	proxyServer *proxyServer
	listEmpty   atomic.Bool // listings succeed but return no instances
	failedLists atomic.Int64

	mu  sync.Mutex
	log []event
}

func newCloud(ps *proxyServer) *cloud {
	backend := fake.New(providerName, fake.WithInstallation(scenario.Installation))
	return &cloud{backend: fake.WithFaults(backend), proxyServer: ps}
}

// Create creates an instance that serves immediately.
func (c *cloud) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.backend.Instances()
	id, err := c.backend.Create(ctx, req)
	if err != nil {
		return "", err
	}
	if _, known := find(before, id); known {
		return id, nil
	}
	inst, _ := find(c.backend.Instances(), id)
	c.logEvent(created, inst)
	if err := c.proxyServer.open(ctx, inst.IP); err != nil {
		return "", providers.Wrap(providers.ErrPermanent, providers.OpCreate, providerName, id, err)
	}
	return id, nil
}

// Get reads one instance.
func (c *cloud) Get(ctx context.Context, id string) (*providers.Instance, error) {
	return c.backend.Get(ctx, id)
}

// Delete removes an instance at once.
func (c *cloud) Delete(ctx context.Context, id string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	inst, known := find(c.backend.Instances(), id)
	if err := c.backend.Delete(ctx, id); err != nil || !known {
		return err
	}
	c.logEvent(deleted, inst)
	c.proxyServer.closeAddress(inst.IP)
	return nil
}

// ListByTag lists the instances.
func (c *cloud) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	all, err := c.Inventory(ctx)
	return all.Instances, err
}

// Inventory lists the instances.
func (c *cloud) Inventory(ctx context.Context) (providers.Inventory, error) {
	all, err := c.backend.Inventory(ctx)
	if err != nil {
		c.failedLists.Add(1)
	}
	if c.listEmpty.Load() {
		all.Instances = nil
	}
	return all, err
}

// lose removes the instances with the given UID without a Delete call.
func (c *cloud) lose(uid string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, i := range c.backend.Instances() {
		if i.UID == uid {
			c.backend.Lose(i.ID)
			c.logEvent(lost, i)
			c.proxyServer.closeAddress(i.IP)
		}
	}
}

func (c *cloud) instancesOf(uid string) []providers.Instance {
	return slices.DeleteFunc(c.backend.Instances(), func(i providers.Instance) bool { return i.UID != uid })
}

// logEvent appends to the log. The caller holds the lock.
func (c *cloud) logEvent(kind string, i providers.Instance) {
	c.log = append(c.log, event{time.Now(), kind, i.UID, i.IP})
}

// snapshot returns copies of the current instances and the event log.
func (c *cloud) snapshot() (instances []providers.Instance, log []event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.backend.Instances(), slices.Clone(c.log)
}

func find(all []providers.Instance, id string) (providers.Instance, bool) {
	i := slices.IndexFunc(all, func(i providers.Instance) bool { return i.ID == id })
	if i < 0 {
		return providers.Instance{}, false
	}
	return all[i], true
}
