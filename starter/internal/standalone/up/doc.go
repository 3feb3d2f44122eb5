// Package up runs the fleet folder in the working directory.
//
// Run is "egressfleet up". It consists of these calls:
//
//  1. open locks the folder, reads and checks its files, lists and records its backends, and opens the ports.
//  2. Fleet.Start starts Temporal, compares its database with the listing, starts the worker, and applies the Pool
//     file. The comparison precedes the worker, which would otherwise create again what it should take back.
//  3. Fleet.Stop stops the processes, and leaves the instances running.
//  4. Fleet.Close unlocks the folder. Package cleanup can then delete the instances.
//
// ForRuns makes the same calls for the fleet that "egressfleet run" starts (forruns.go). That fleet can start without
// some of its providers (withheld.go).
//
// While the fleet runs, the problems of its status are printed, and sent to the owner (announce.go).
//
// The processes belong to package supervisor. The settings are a snapshot, which "egressfleet restart" replaces as a
// whole (restart.go).
package up
