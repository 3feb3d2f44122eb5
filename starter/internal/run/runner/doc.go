// Package runner is "egressfleet run": it runs one command through the fleet of the folder in the working directory.
//
// A run takes these steps (run.go):
//
//  1. It joins the fleet (fleet.go). If none is running, and no budget is spent (budgets.go), it starts a host: a
//     detached process that does what "egressfleet up" does (host.go).
//  2. It opens a loopback port, lends it to the gateway, and waits for its exits (attachment.go).
//  3. It runs the command with the variables of package clientenv, passes signals on (signals.go), and has package
//     process look for connections that bypass the port. Such a connection (direct.go), the timeout, a lost fleet and
//     dead exits (deadexits.go) all end the command in one way (execution.go). Meanwhile it enters each request in
//     a runsummary.Ledger, and tells the worker its totals (progress.go).
//  4. It takes the port back, and leaves the fleet. The last run to leave a host's fleet calls cleanup.AfterRuns.
//  5. It lists the missing pages, prints its summary, and tells the owner unless its exit code is 0 (missing.go,
//     outcome.go, report.go, notify.go). With 0, it deletes the history of its crawl (resume.go).
//  6. If it has started the host, it waits for the runs that are still using that (outlast.go).
//
// The fleet is not in the first run's own process, because it must outlive a kill of that run.
//
// # Waits
//
// Instances are billed while a run waits, so each wait needs an end that does not depend on its cause going away.
//
//	The wait for                                 Ends at the latest with
//	the door, "up" or "down", before the start   --start-timeout, or a signal
//	the host's start, and the first exit         the same
//	the stop of a host whose start is given up   SIGKILL after hostStopTimeout
//	a fleet that has stopped                     patienceWithHost or patienceWithUp, which ends the command
//	a working exit, or a worker that restarts    deadExitsLimit, which ends the command
//	the command, once the run has ended it       SIGKILL after stopGrace
//	the command, after SIGTERM for all processes the same
//	the command, after SIGKILL                   killTimeout
//	the worker's last counts                     endTimeout
//	a listing for the cost                       meterTimeout
//	the door, when leaving                       doorTimeout
//	a removed state directory                    repairTimeout
//	the fleet's stop, and the deletion           the limits of cleanup.AfterRuns
//	the delivery of a message                    three attempts
//	the reader of its output                     terminal.Output
//
// Four waits have no limit, on purpose:
//
//   - That for a command without --timeout, also after a user's signal, while its exits work or it sends nothing.
//   - That for an exit while this machine may be offline, when nothing could be deleted (online.go).
//   - That for the other runs, because its end would end their crawls. The owner is told after longWaitForOthers.
//   - That for the reader to take the last lines. The run has left the fleet and sent its message by then.
//
// # Invariants
//
//   - Only a fleet with a statedir.BeforeRun is stopped, and only instances that it did not have before are deleted.
//     The host writes that record before its worker starts, so it outlasts any kill that leaves an instance. It starts
//     nothing until a listing has shown what to write.
//   - Each run holds a lease until it leaves, and the kernel releases it if the run is killed (locks.go). A host that
//     finds no lease cleans up itself, and so does one whose last run dies during the deletion. If the host was killed
//     too, the next run does so before it starts.
//   - Runs join and leave one at a time. So none joins a fleet that is being deleted, and of two that end together,
//     exactly one is the last.
//   - The fleet outlasts a SIGTERM for every process, as at the stop of a systemd unit (package stopsignal). The runs
//     stop it as usual, once their commands have ended.
//   - No signal interrupts the deletion. A second Ctrl-C is usually meant for the command.
package runner
