// Package audit compares the instances on a fleet folder's backends with Temporal's database, for "egressfleet up".
// Every instance is either known, taken back, deleted or named with its cost.
//
// # Taking back
//
// A database that is older than the backends, as after a restore, has proxies whose instances are gone, and lacks those
// that have replaced them. A worker would create the former again, beside the latter. So the first comparison precedes
// the worker. It starts a workflow for each unknown member of an existing Pool, and closes as many members that have
// lost their instance. A provider that does not answer then is compared as soon as it does, and the Pool deletes the
// surplus that it may have created meanwhile.
//
// Other unknown instances are only named. Without a Pool, they may be those of another copy of the folder, or of a
// proxy that was deleted long ago with --skip-cleanup. After "egressfleet restore" there is no such doubt, so they are
// taken back too, and orphan collection deletes the rest without its usual limits.
//
// Each provider's instances are taken back once per run. Two copies of a folder would otherwise take each other's
// members for as long as they run.
//
// # A second copy
//
// An instance that appears during the run, and that this database has not created, shows that another copy of the
// folder is running (secondcopy.go). From then on nothing is taken back, and the worker's orphan collection deletes
// nothing.
//
// # Naming
//
// Comparisons go on at least every two minutes, so that what orphan collection refuses to delete stays in view. The
// test instance of a killed "doctor --create" is deleted, whether its record or only its marks show it.
package audit
