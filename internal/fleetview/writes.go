package fleetview

import (
	"context"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Reload reads a proxy from primary storage into the view and returns it.
func (v *View) Reload(ctx context.Context, namespace, name string) (v1.Proxy, error) {
	return v.overlay.reload(ctx, proxyKey{namespace, name})
}

// RecordUpdate makes a successful apply, retry, hold or resume visible at once. The result
// is the proxy that the write returned.
func (v *View) RecordUpdate(ctx context.Context, updateResult v1.Proxy) {
	v.overlay.record(ctx, updateResult, nil)
}

// RecordDelete withdraws a proxy, even if its delete is still queued as a signal.
func (v *View) RecordDelete(ctx context.Context, updateResult v1.Proxy) {
	v.overlay.record(ctx, updateResult, &withdrawal{phase: v1.PhaseDeleting, updateResult: updateResult})
}

// RecordReplace withdraws a proxy's old instance, and returns the state to report to the client.
func (v *View) RecordReplace(ctx context.Context, updateResult v1.Proxy) v1.Proxy {
	if showsReplace(updateResult.Status) {
		v.RecordUpdate(ctx, updateResult)
		return updateResult
	}
	// The result shows either the old instance, in a run of version 8, or the new one,
	// if a key was repeated after continue-as-new. The timeline tells them apart.
	queryCtx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	replacing := withPhase(updateResult, v1.PhaseReplacing)
	timeline, err := v.source.Timeline(queryCtx, updateResult.Metadata.Namespace, updateResult.Metadata.Name)
	if err == nil && !replaceOutstanding(timeline) {
		return v.overlay.record(ctx, replacing, nil)
	}
	v.overlay.record(ctx, updateResult, &withdrawal{v1.PhaseReplacing, updateResult, v.clock.Now()})
	return replacing
}
