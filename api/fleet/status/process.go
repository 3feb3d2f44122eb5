package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/internal/explain"
)

// This file words the problems that a process knows about itself, for Input.Known.

// Process is what a worker knows about itself, and what its "egressfleet up" knows.
type Process struct {
	Problems []v1.FleetProblem
	// Supervised is true if "egressfleet up" has given its problems, which include the unowned instances.
	Supervised bool
}

// WorkerDown describes a worker with the API that does not answer.
func WorkerDown(cause, fix string) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityCritical, Kind: v1.ProblemWorkerDown, Cause: cause, Next: fix,
		Summary: "The worker does not answer, so its gateway and its page are down",
	}
}

// WorkerStarting describes a worker that has had no time yet to read the fleet.
func WorkerStarting() v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemWorkerStarting, Summary: "The worker has only just started",
		Cause: "It has not read the Pools and proxies from Temporal yet.", Next: "Wait a few seconds.",
	}
}

// TooManyOpenFiles describes a process that has no file descriptor left.
func TooManyOpenFiles(failure string) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityCritical, Kind: v1.ProblemTooManyOpenFiles,
		Summary: "The fleet can open no more files or connections",
		Cause: "New connections fail, and edits of its files apply only once this has passed." +
			explain.Quoted("Error", failure),
		Next: `Let the crawlers open fewer connections, or raise the hard limit on open files and start the fleet again: ` +
			`"ulimit -Hn" shows it, and a systemd service sets it with LimitNOFILE.`,
	}
}

// TemporalDown describes a failed call to Temporal. fix is the step that suits the installation.
func TemporalDown(failure string, since time.Time, fix string) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityCritical, Kind: v1.ProblemTemporalDown, Since: since,
		Summary: "Temporal does not answer, so nothing is repaired or changed",
		Cause:   "A running gateway goes on with the proxies that it knows." + explain.Quoted("Error", failure),
		Next:    fix,
	}
}

// KeyMissing describes a fleet that cannot be decrypted. reader says who has tried, such as "This command".
func KeyMissing(reader, failure string, since time.Time, fix string) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityCritical, Kind: v1.ProblemKeyMissing, Since: since,
		Summary: reader + " cannot decrypt the Pools and proxies",
		Cause:   "Temporal answers, but the right encryption key is missing." + explain.Quoted("Error", failure),
		Next:    fix,
	}
}

// TemporalFix returns the step of TemporalDown.
func (p Process) TemporalFix() string {
	if p.Supervised {
		return `Wait a minute: "egressfleet up" restarts it. If this lasts, state/log/temporal.log says why.`
	}
	return "Start Temporal, or correct its address and credentials. The fleet reconnects by itself."
}

// Has reports whether one of the problems is of a kind.
func (p Process) Has(kind string) bool {
	return slices.ContainsFunc(p.Problems, func(problem v1.FleetProblem) bool { return problem.Kind == kind })
}

// FileKey returns the key for any fault of a file, whose name is that in a reload.Memory.
func FileKey(name string) string {
	return Key(v1.ProblemInvalidEdit, strings.TrimSuffix(name, " file"))
}

// InvalidEdit describes a file that a process cannot reload. what is its name, such as "tokens file".
func InvalidEdit(what, failure string) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemInvalidEdit,
		Key:     FileKey(what),
		Summary: "The edited " + what + " cannot be used, so the previous one stays in force",
		Cause:   explain.Clean(failure),
		Next:    correctTheFile,
	}
}

const correctTheFile = "Correct the file. It is read again by itself."

// Unusable describes a file of which no previous version is in force, or only a part. loss says what that means.
func Unusable(what, loss, failure string) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityCritical, Kind: v1.ProblemInvalidEdit,
		Key:     FileKey(what),
		Summary: "The " + what + " cannot be loaded, so " + loss,
		Cause:   explain.Clean(failure),
		Next:    correctTheFile,
	}
}

// LastGoodUnsaved describes a failure to save the last good versions of the files. isOutdated is set if earlier
// versions remain on the disk.
func LastGoodUnsaved(failure string, isOutdated bool) v1.FleetProblem {
	outcome := "an invalid file would stop the next start"
	if isOutdated {
		outcome = "a start with an invalid file would use an outdated version"
	}
	return v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemStorage,
		Key:     Key(v1.ProblemStorage, "lastGood"),
		Summary: "The last good versions of the files cannot be saved, so " + outcome,
		Cause:   explain.Clean(failure),
		Next:    "Free some space, or let the worker write to that directory. It keeps trying.",
	}
}

// SourceWithoutToken describes an entry of gateway.sources whose token has been removed or changed.
func SourceWithoutToken(prefix, failure string) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemInvalidEdit,
		Key:     Key(v1.ProblemInvalidEdit, "sources", prefix),
		Summary: "Clients in " + prefix + " are refused unless they log in",
		Cause:   explain.Clean(failure),
		Next:    "Put the token back, or remove the entry from gateway.sources and restart.",
	}
}

// NeedsRestart describes edits of settings that do not apply while running. fix says how to restart.
func NeedsRestart(keys []string, fix string) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemUnappliedEdit,
		Key:     Key(v1.ProblemUnappliedEdit, "settings"),
		Summary: "Edited settings are waiting for a restart",
		Cause:   "These apply only at a start: " + strings.Join(keys, ", ") + ".",
		Next:    fix,
	}
}

// StartFailed is NeedsRestart for edits with which a start has failed already.
func StartFailed(keys []string, failure, fix string) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemInvalidEdit,
		Key:     FileKey("settings"),
		Summary: "The start has failed with the edited settings, so the previous ones stay in force",
		Cause:   "These edits are not applied: " + strings.Join(keys, ", ") + "." + explain.Quoted("Error", failure),
		Next:    "Correct what the error names, or undo the edits. " + fix,
	}
}

// Overridden describes edits of settings that a variable or a flag takes precedence over. Each of them names that.
func Overridden(edits []string) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemUnappliedEdit, Summary: "Edited settings have no effect",
		Key:   Key(v1.ProblemUnappliedEdit, "overridden"),
		Cause: "Something else sets them: " + strings.Join(edits, ", ") + ".",
		Next:  "Undo the edit, or start the fleet again without that variable or flag.",
	}
}

// ListFailing describes a list of upstreams that cannot be loaded, and of which a number of entries remain in use.
func ListFailing(failure string, entries int) v1.FleetProblem {
	summary := "The list of upstreams cannot be loaded"
	if entries > 0 {
		summary += ", so the previous one stays in use"
	}
	return v1.FleetProblem{
		Severity: criticalIf(entries == 0), Kind: v1.ProblemListFailing, Summary: summary, Cause: explain.Clean(failure),
		Next: "Correct the list, or the setting that names it. The gateway keeps trying.",
	}
}

// ExpiresSoon reports whether a certificate is in the last quarter of its life, and within 30 days of its end. The
// quarter keeps one that lives for a week, and is renewed in time, from being reported all the time.
func ExpiresSoon(notBefore, notAfter, now time.Time) bool {
	return notAfter.Sub(now) <= min(certpin.WarnBefore, notAfter.Sub(notBefore)/4)
}

// Expiring describes a certificate. holder tells it from others in the key, and subject starts a sentence.
func Expiring(holder, subject string, notAfter, now time.Time, fix string) v1.FleetProblem {
	expired := now.After(notAfter)
	summary := subject + " expires in " + explain.Duration(notAfter.Sub(now))
	if expired {
		summary = subject + " has expired"
	}
	return v1.FleetProblem{
		Severity: criticalIf(expired), Kind: v1.ProblemCertificateExpiring, Summary: summary, Next: fix,
		Key:   Key(v1.ProblemCertificateExpiring, holder),
		Cause: "Connections that need it fail after " + notAfter.UTC().Format("2006-01-02 15:04 MST") + ".",
	}
}

// Unowned describes a number of instances that have no proxy.
func Unowned(instances int, cause, fix string) v1.FleetProblem {
	return v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemUnownedInstances, Cause: cause, Next: fix,
		Summary: explain.Plural(instances, "instance") + agree(instances, " runs", " run") + " without a proxy",
	}
}

// Schedule is the state of a scheduled workflow.
type Schedule struct {
	ID      string
	Command string // of the CLI, such as "health"
	Job     string // completes "The schedule to …"
	Every   time.Duration
	Paused  bool
	Stuck   bool // Temporal can neither run nor describe it
	// Idle is the time since the last successful run, as far as Temporal could be reached in it.
	Idle time.Duration
}

// overdueRuns is how many intervals may pass without a successful run, as in the alert EgressfleetScheduleNotRun.
const overdueRuns = 3

// minOverdue spares a schedule whose interval is shorter than a slow run.
const minOverdue = 3 * time.Minute

// Schedules describes those that are stuck or paused, and in one problem those that are overdue. These usually share
// their cause, which is that no worker runs.
func Schedules(all []Schedule) (problems []v1.FleetProblem) {
	var overdue []Schedule
	for _, s := range all {
		switch {
		case s.Stuck:
			problems = append(problems, v1.FleetProblem{
				Severity: v1.SeverityWarning, Kind: v1.ProblemScheduleStopped,
				Key:     Key(v1.ProblemScheduleStopped, s.ID, "stuck"),
				Summary: "The schedule to " + s.Job + " is stuck",
				Cause:   "Temporal's own workflow for it keeps failing, as it does after a cancel.",
				Next: fmt.Sprintf(`Run "temporal schedule delete --schedule-id %s" with this fleet's --address and --namespace. `+
					"A worker creates it again.", s.ID),
			})
		case s.Paused:
			problems = append(problems, v1.FleetProblem{
				Severity: v1.SeverityWarning, Kind: v1.ProblemScheduleStopped,
				Key:     Key(v1.ProblemScheduleStopped, s.ID, "paused"),
				Summary: "The schedule to " + s.Job + " is paused",
				Cause:   "It was paused by hand, and stays so until it is resumed.",
				Next:    fmt.Sprintf(`Run "egressfleet %s resume".`, s.Command),
			})
		case s.Idle > max(overdueRuns*s.Every, minOverdue):
			overdue = append(overdue, s)
		}
	}

	if len(overdue) == 0 {
		return problems
	}
	first := overdue[0]
	return append(problems, v1.FleetProblem{
		Severity: criticalIf(len(overdue) > 1), Kind: v1.ProblemScheduleStopped,
		Summary: "Scheduled work is not being done: " + listOf(overdue, func(s Schedule) string { return s.Command }),
		Cause: fmt.Sprintf("No run to %s has succeeded for %s. Either no worker is running, or the runs fail.",
			first.Job, explain.Duration(first.Idle)),
		Next: fmt.Sprintf(`Check that a worker with the role "worker" runs. "egressfleet %s status" shows the last error.`,
			first.Command),
	})
}
