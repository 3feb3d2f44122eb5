// Package upkeep lets a caller other than the worker adjust a listing: Skip keeps it from changing the backend, and
// Stopped makes it show new leftovers.
//
// A cloud provider uses each listing to bring its firewalls in line with its settings, and to delete those that are
// unused. That is right for a worker. But "egressfleet up" also lists beside the worker, and with earlier versions of
// the settings. It would put back source ranges that the user has since changed.
package upkeep

import "context"

type skipKey struct{}

// Skip returns a context in which a listing changes nothing.
func Skip(ctx context.Context) context.Context { return context.WithValue(ctx, skipKey{}, true) }

// IsSkipped reports whether ctx comes from Skip.
func IsSkipped(ctx context.Context) bool { return ctx.Value(skipKey{}) != nil }

type stoppedKey struct{}

// Stopped returns a context for a caller that has stopped the fleet's worker. A provider otherwise takes a new disk
// without an instance for part of a create, and neither lists nor deletes it. The caller must not delete such a disk
// without knowing its owner, if another fleet may have the same installation.
func Stopped(ctx context.Context) context.Context { return context.WithValue(ctx, stoppedKey{}, true) }

// IsStopped reports whether ctx comes from Stopped.
func IsStopped(ctx context.Context) bool { return ctx.Value(stoppedKey{}) != nil }
