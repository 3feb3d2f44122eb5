// Package notify tells the owner of a fleet folder of its problems.
//
// A Tracker turns successive lists of problems into events: one when a problem has lasted, and one when it is over.
// "egressfleet up" prints the events of one Tracker. A Notifier has a slower one, whose events it posts to notify.url,
// and it pings notify.heartbeat while the fleet works. Only a missing ping can report a machine that has died.
//
// It runs in "up", and not in a workflow, because Temporal and the worker are among the things that fail.
//
// Both URLs are secrets. No error of this package has any part of one, even where it quotes the service's answer.
package notify
