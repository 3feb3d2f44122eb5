package audit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
)

// poolName is the namespace and name of a Pool.
type poolName struct{ namespace, name string }

func poolOf(m v1.Metadata) poolName { return poolName{m.Namespace, m.Pool} }

// takeBack starts the workflows of the findings that the package comment describes, and returns the others.
func (a *Auditor) takeBack(
	ctx context.Context, db Database, l inventory.Listing, findings []finding,
) (rest []finding, _ error) {
	var taken []inventory.Resource
	var proxies []v1.Metadata
	defer func() { a.reportTaken(ctx, db, taken, proxies) }()
	for _, f := range findings {
		p, adopted, err := a.adopt(ctx, db, f)
		if err != nil {
			return nil, fmt.Errorf("taking back %s: %w", f.ID, err)
		}
		if !adopted {
			rest = append(rest, f)
			continue
		}
		taken = append(taken, f.Resource)
		proxies = append(proxies, p.Metadata)
	}

	mayHavePredecessors := len(proxies) > 0 || a.Restored
	if mayHavePredecessors && !a.hasWorker {
		if err := a.closePredecessors(ctx, db, l, proxies); err != nil {
			return nil, err
		}
	}

	for _, b := range l.Backends {
		if l.Covers(b.Name) {
			a.takenBack[b.Name] = true
		}
	}

	// A disk shares the UID of its instance.
	return slices.DeleteFunc(rest, func(f finding) bool {
		return f.Leftover && slices.ContainsFunc(taken, func(r inventory.Resource) bool { return r.UID == f.UID })
	}), nil
}

func (a *Auditor) reportTaken(ctx context.Context, db Database, taken []inventory.Resource, proxies []v1.Metadata) {
	if len(taken) == 0 {
		return
	}
	a.Logf("took back these instances, which the database did not know:\n%s", table(taken))
	checked := map[poolName]bool{}
	for _, m := range proxies {
		pool := poolOf(m)
		if pool.name == "" || checked[pool] {
			continue
		}
		checked[pool] = true
		if exists, err := poolExists(ctx, db, pool); err == nil && !exists {
			a.Logf("warning: pool %s/%s is newer than the backup; unless pool.yaml has it, apply it again to manage its members",
				pool.namespace, pool.name)
		}
	}
}

// adopt starts the workflow of f, if it may be taken back.
func (a *Auditor) adopt(ctx context.Context, db Database, f finding) (_ v1.Proxy, adopted bool, _ error) {
	if f.cause != unrecorded || f.Leftover || a.takenBack[f.Provider.Name] || a.SecondCopy {
		return v1.Proxy{}, false, nil
	}
	if a.IsWithheld != nil && a.IsWithheld(f.Provider.Name) {
		return v1.Proxy{}, false, nil
	}
	marks := adoption.Marks{
		Provider: f.Provider.Name, ID: f.ID, UID: f.UID, Owner: f.Owner, SpecMark: f.SpecMark, Orphan: true,
	}
	p, err := fleet.FromMarks(marks)
	if err != nil {
		return p, false, nil
	}
	if !a.Restored {
		exists, err := poolExists(ctx, db, poolOf(p.Metadata))
		if !exists {
			return p, false, err
		}
	}
	err = db.Adopt(ctx, marks)
	if errors.Is(err, fleet.ErrConflict) { // another instance has the same owner
		return p, false, nil
	}
	return p, err == nil, err
}

func poolExists(ctx context.Context, db Database, pool poolName) (bool, error) {
	if pool.name == "" {
		return false, nil
	}
	_, err := db.GetPool(ctx, pool.namespace, pool.name)
	if errors.Is(err, fleet.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// closePredecessors terminates members whose instances are gone, so that no Pool counts them as ready. After a restore
// it terminates all such members, and otherwise one for each adopted member of the same Pool. It must run before the
// worker starts. It returns once the list of proxies has the adopted members and lacks the terminated ones.
//
// A delete would not do, because only a worker carries that out. The Pool could look first, find the old members ready
// and the new ones starting, and delete the new ones as its surplus. If an instance that the listing lacked turns up
// after all, it is an orphan like any other.
func (a *Auditor) closePredecessors(
	ctx context.Context, db Database, l inventory.Listing, adopted []v1.Metadata,
) error {
	listed := map[string]bool{} // by UID
	for _, r := range l.Resources {
		if !r.Leftover && !r.Deleting {
			listed[r.UID] = true
		}
	}

	successors := map[poolName]int{}
	wantOpen := map[string]bool{} // by namespace/name
	for _, m := range adopted {
		successors[poolOf(m)]++
		wantOpen[providers.Owner(m.Namespace, m.Name)] = true
	}

	proxies, err := db.List(ctx, "")
	if err != nil {
		return err
	}
	for _, p := range proxies {
		m := p.Metadata
		replaceable := m.Pool != "" && (a.Restored || successors[poolOf(m)] > 0)
		// A proxy that was just taken back shows neither its instance nor its UID until a worker has run it.
		hasLostInstance := p.Status.ProviderID != "" && l.Covers(p.Spec.Provider) && !listed[m.UID]
		if !replaceable || !hasLostInstance || p.Status.Phase == v1.PhaseDeleting {
			continue
		}
		successors[poolOf(m)]--
		wantOpen[providers.Owner(m.Namespace, m.Name)] = false
		if err := db.TerminateMember(ctx, m, "its instance was gone when \"egressfleet up\" started"); err != nil {
			return fmt.Errorf("closing %s/%s: %w", m.Namespace, m.Name, err)
		}
	}

	awaitList(ctx, db, wantOpen)
	return nil
}

// awaitList waits until the list of proxies, which lags, has exactly those of the named ones that should be open. It
// gives up after a while, because the Pool then merely replaces some members.
func awaitList(ctx context.Context, db Database, wantOpen map[string]bool) {
	const timeout, interval = 10 * time.Second, 200 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		proxies, err := db.List(ctx, "")
		isOpen := map[string]bool{}
		for _, p := range proxies {
			isOpen[providers.Owner(p.Metadata.Namespace, p.Metadata.Name)] = true
		}
		isCurrent := err == nil
		for name, want := range wantOpen {
			isCurrent = isCurrent && isOpen[name] == want
		}
		if isCurrent || sleep.For(ctx, interval) != nil {
			return
		}
	}
}
