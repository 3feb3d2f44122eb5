// Package cleanup deletes a fleet on this machine: Down that of a folder, and Clean that of a dev directory. AfterRuns
// is Down for what "egressfleet run" has added to a folder.
//
// All lock the state directory and wait for any worker to exit, because a worker would create the instances again.
// They then sweep every backend that package recorder has noted (delete.go). Temporal runs meanwhile, without a
// worker, so that the listings can be checked against the instances that its database knows (database.go).
// Each of those that no listing has shown is then read by its ID (unlisted.go).
//
// The database and the record are removed only when every backend is verified to be empty, or the user has named it in
// --forget (unverified.go). A run that fails or is killed can therefore be repeated. AfterRuns also does without
// the answer of a provider to which no create was sent (unused.go).
package cleanup
