package fleetview

import (
	"context"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Reload reads a proxy from primary storage into the view and returns it.
func (v *View) Reload(ctx context.Context, namespace, name string) (v1.Proxy, error) {
	return v.overlay.reload(ctx, proxyKey{namespace, name})
}

// RecordUpdate makes a successful apply, retry, hold or resume visible at once. The receipt
// is the proxy that the write returned.
func (v *View) RecordUpdate(ctx context.Context, receipt v1.Proxy) {
	v.overlay.record(ctx, receipt, nil)
}

// RecordDelete withdraws a proxy, even if its delete is still queued as a signal.
func (v *View) RecordDelete(ctx context.Context, receipt v1.Proxy) {
	v.overlay.record(ctx, receipt, &withdrawal{phase: v1.PhaseDeleting, receipt: receipt})
}

// RecordReplace withdraws a proxy's old instance, and returns the state to report to the client.
func (v *View) RecordReplace(ctx context.Context, receipt v1.Proxy) v1.Proxy {
	if showsReplace(receipt.Status) {
		v.RecordUpdate(ctx, receipt)
		return receipt
	}
	// The receipt shows either the old instance, in a run of version 8, or the new one,
	// if a key was repeated after continue-as-new. The timeline tells them apart.
	queryCtx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	replacing := withPhase(receipt, v1.PhaseReplacing)
	timeline, err := v.source.Timeline(queryCtx, receipt.Metadata.Namespace, receipt.Metadata.Name)
	if err == nil && !replaceOutstanding(timeline) {
		return v.overlay.record(ctx, replacing, nil)
	}
	v.overlay.record(ctx, receipt, &withdrawal{v1.PhaseReplacing, receipt, v.clock.Now()})
	return replacing
}
