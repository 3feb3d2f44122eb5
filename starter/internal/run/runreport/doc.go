// Package runreport keeps a report of each "egressfleet run" in the folder's state directory, and reads it back for
// "egressfleet status".
//
// A report is a directory such as state/reports/42. The numbers give the order in which the runs began, whatever the
// clock has done meanwhile. A run writes these files, in this order (write.go):
//
//	run.json        at its start: the program, the hash of the command, and the time
//	missing.jsonl   once its command has ended
//	refused.jsonl   the same
//	summary.json    last; the JSON of --summary
//
// # Invariants
//
//   - Each run writes only into its own directory, so runs that overlap never wait for each other.
//   - A run holds a lock on its run.json until it exits. A report with neither that lock nor a summary is of a run that
//     was killed, or could not write. It is shown as such, or the run before it would pass for the latest (read.go).
//   - The lists and the summary get their names only once they are whole, and no list is shown without the summary.
//   - A directory without a valid run.json is no report. Pruning removes that file first, so an interrupted removal
//     leaves nothing to show (prune.go).
//   - Nothing outside state/reports is written. Other commands tell a new or lost state directory by its other files.
package runreport
