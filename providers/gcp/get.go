package gcp

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

// Get reads the instance. On a 404 it consults the operations, because the insert may be pending
// or may have failed.
func (p *Provider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	info := callInfo{op: providers.OpGet}
	ref, err := parseID(id)
	if err != nil {
		return nil, p.fail(ctx, info, id, err)
	}
	if ctx.Err() != nil {
		return nil, p.fail(ctx, info, id, context.Cause(ctx))
	}
	info.path = ref.path("instances")
	i, err := p.api.getInstance(ctx, ref)
	if err != nil && classify(err, info) == providers.ErrNotFound {
		return p.getMissing(ctx, ref)
	}
	if err != nil {
		return nil, p.fail(ctx, info, id, err)
	}
	found, err := p.describeInstance(ctx, ref, i)
	if _, insertFailed := errors.AsType[*failedOperation](err); insertFailed {
		info.op = providers.OpCreate
	}
	if err != nil {
		return nil, p.fail(ctx, info, id, err)
	}
	p.reporter.Success(ctx, providers.OpGet, id,
		slog.String("state", string(found.State)), slog.String("status", i.GetStatus()))
	return &found, nil
}

// describeInstance converts i. For a stopped instance it also looks up whether it is being
// deleted, was preempted or never started. A failed insert is returned as a *failedOperation.
func (p *Provider) describeInstance(
	ctx context.Context, ref instanceRef, i *computepb.Instance,
) (providers.Instance, error) {
	found := toInstance(ref, i, p.settings.Addressing)
	if found.State == providers.StateRunning || found.State == providers.StateProvisioning {
		return found, nil
	}
	h, err := p.readHistory(ctx, ref)
	if err != nil {
		return found, err
	}
	found.Deleting = h.deleting
	if h.preempted {
		found.Reason += "; preempted by Google (compute.instances.preempted)"
	}
	isOwnInsert := h.insert != nil && h.insert.GetTargetId() == i.GetId()
	if h.deleting || h.preempted || !isOwnInsert {
		return found, nil
	}

	// An instance whose insert is failing, as in a sold-out zone, shows as STOPPING before it vanishes.
	// If Get called it Stopped, the workflow would replace it without ever learning the cause. It stays
	// Provisioning until it is gone, so that the next attempt does not find it under the same name.
	failure := h.insertFailure()
	p.recordStockout(ref.zone, h)
	switch {
	case h.insert.GetStatus() != computepb.Operation_DONE:
		found.State = providers.StateProvisioning
		found.Reason = "the instance is " + i.GetStatus() + ", and its insert is " + formatProgress(h.insert)
	case failure != nil && isStopping(i):
		found.State = providers.StateProvisioning
		found.Reason = "the instance is " + i.GetStatus() + ", because its insert failed: " + failure.Error()
	case failure != nil:
		return found, failure
	}
	return found, nil
}

// recordStockout makes later creates try the zone last, if h's insert found no capacity there.
func (p *Provider) recordStockout(zone string, h history) {
	if when := h.stockoutTime(); !when.IsZero() {
		p.stockouts.record(zone, when)
	}
}

// getMissing completes Get after a 404.
func (p *Provider) getMissing(ctx context.Context, ref instanceRef) (*providers.Instance, error) {
	info := callInfo{op: providers.OpGet}
	h, err := p.readHistory(ctx, ref)
	if err != nil {
		return nil, p.fail(ctx, info, ref.id(), err)
	}
	op, missingErr := missingError(h, p.cleared.has(h.insert), p.now())
	p.recordStockout(ref.zone, h)
	info.op = op
	if classify(missingErr, info) != providers.ErrNotFound {
		return nil, p.fail(ctx, info, ref.id(), missingErr)
	}
	disk, err := p.findDisk(ctx, ref)
	if err != nil {
		return nil, p.fail(ctx, info, ref.id(), err)
	}
	if isAttached(disk, ref) {
		return nil, p.fail(ctx, info, ref.id(), providerkit.Transientf(
			"the instance is not visible, but its disk is attached"))
	}
	if disk != nil && isManaged(disk.GetLabels()) {
		found := diskAsInstance(ref, disk)
		p.reporter.Success(ctx, providers.OpGet, ref.id(),
			slog.String("state", string(found.State)), slog.String("left", "disk"))
		return &found, nil
	}
	if !upkeep.IsSkipped(ctx) {
		p.deleteRulesIfUnused(ctx, ref)
	}
	return nil, p.fail(ctx, info, ref.id(), missingErr)
}

func isManaged(labels map[string]string) bool {
	return labels[providers.MarkManaged] == providers.MarkManagedYes
}

// isAttached reports whether the instance uses the disk, which proves that the instance exists.
func isAttached(disk *computepb.Disk, ref instanceRef) bool {
	return slices.ContainsFunc(disk.GetUsers(), func(user string) bool {
		return strings.HasSuffix(user, "/"+ref.path("instances"))
	})
}

// findDisk returns the disk named after the instance, or nil if there is none.
func (p *Provider) findDisk(ctx context.Context, ref instanceRef) (*computepb.Disk, error) {
	disk, err := p.api.getDisk(ctx, ref)
	if err != nil && classify(err, callInfo{providers.OpGet, ref.path("disks")}) == providers.ErrNotFound {
		return nil, nil // nil means not found
	}
	return disk, err
}

// clearedFailures records the failed inserts that Delete has acknowledged, since the backend has
// nowhere to store that. Another worker reports the failure again, which a deleting workflow
// treats as gone.
type clearedFailures struct {
	mu        sync.Mutex
	clearedAt map[string]time.Time // by operation name
}

// clearedTTL is far longer than the gap between a failed create and its delete.
const clearedTTL = 24 * time.Hour

func newClearedFailures() *clearedFailures {
	return &clearedFailures{clearedAt: map[string]time.Time{}}
}

func (s *clearedFailures) add(op *computepb.Operation, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, when := range s.clearedAt {
		if now.Sub(when) > clearedTTL {
			delete(s.clearedAt, name)
		}
	}
	s.clearedAt[op.GetName()] = now
}

func (s *clearedFailures) has(op *computepb.Operation) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.clearedAt[op.GetName()]
	return ok
}
