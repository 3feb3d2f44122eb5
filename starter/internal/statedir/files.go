package statedir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
)

// The names that code refers to. Files describes them.
const (
	DevLockFile    = "egressfleet-dev.lock" // also marks the directory as a dev directory
	folderLock     = "up.lock"              // in place of DevLockFile, so that "dev clean" refuses a folder's state
	DatabaseFile   = "temporal.db"
	WorkerFile     = "worker.yaml"
	ProvidersFile  = "providers.yaml"
	RecordFile     = "backends.json"
	AppliedFile    = "applied.json"
	RestoredFile   = "restored"
	ReplacedDir    = "replaced"
	GraceFile      = "shutdown-grace"
	BeforeRunFile  = "before-run"
	runsOnlyFile   = "runs-only"
	SecondCopyFile = "second-copy"
	usageDirFile   = "usage-dir"
	RunsDir        = "runs"
	ReportsDir     = "reports"
	ResumeDir      = "resume"
	TrialDir       = "temporal-trial"
	TempSuffix     = atomicfile.TempSuffix
	LogDir         = "log"
	InstancesDir   = "instances"
	GatewayDir     = "gateway"
	LoginsDir      = "gateway/logins"
	UsageFiles     = "gateway/budgets.*"

	ProviderFlagsDir = "run-providers"

	// In LogDir.
	BackendLog = "backend.log"
	FleetLog   = "fleet.log" // what "up" would print, for a fleet that "egressfleet run" has started
	ServerLog  = "temporal.log"
	WorkerLog  = "worker.log"
)

// Lifetime says when a file is deleted.
type Lifetime int

// The lifetimes, shortest first. What ends one ends the shorter ones too.
const (
	// WithDatabase is for what would be wrong beside another database, as after a restore or a loss.
	WithDatabase Lifetime = iota
	// WithFleet ends once no instance is left: at "down", or after a run that has created the fleet.
	WithFleet
	// UntilDown lasts from one run to the next.
	UntilDown
	// WithDirectory ends only at "dev clean". A fleet that goes up and down each day still gets one bill for the month,
	// and is still the same crawler to a site.
	WithDirectory
)

// File declares a file or a directory of the state.
type File struct {
	Pattern  string // for path.Match
	Lifetime Lifetime
	InBackup bool
	Contents string // for the manual
}

// Files returns everything that a state directory can have, other than DevLockFile. Other files are never touched.
//
// Files are deleted and backed up in this order, which matters after a crash and while the fleet runs:
//
//   - AppliedFile precedes the database. If it were newer, a Pool that the database lacks would count as deleted.
//   - RecordFile follows the database. A database without it counts as a lost record, and an older one lacks backends.
//   - BeforeRunFile follows the fleet's other files, so that the next run finishes an interrupted cleanup.
//     Only ProviderFlagsDir is later, because that cleanup needs it.
func Files() []File {
	const inBackup, leftOut = true, false
	return []File{
		{AppliedFile, WithDatabase, inBackup, "The documents of `pool.yaml` that have been applied"},
		{RestoredFile, WithDatabase, leftOut, "Exists from a `restore` until `up` has taken back the newer instances"},
		{SecondCopyFile, WithDatabase, leftOut, "Exists while the backends have instances of another copy of the folder"},
		{DatabaseFile, WithDatabase, inBackup, "Temporal's SQLite database, which holds the Pools and the proxies"},
		{DatabaseFile + "-wal", WithDatabase, leftOut, "The database's latest changes, which a backup merges into it"},
		{DatabaseFile + "-shm", WithDatabase, leftOut, "SQLite's index of those changes"},
		{DatabaseFile + companion.VersionSuffix, WithDatabase, inBackup, "The version of the Temporal that wrote it"},

		{"gateway/fleet.*", WithFleet, leftOut, "The proxies that the gateway knows"},
		{"gateway/sessions.*", WithFleet, leftOut, "The exit of each sticky id"},
		{"gateway/statistics.*", WithFleet, leftOut, "The figures that `top` and the web page show"},
		{"gateway/lapses.*", WithFleet, leftOut, "Recent traffic that escaped a limit or went unsigned"},
		{"gateway/ceiling-*", WithFleet, leftOut, "The instances that count toward each `maxInstances`"},
		{"gateway/lock", WithFleet, leftOut, "Keeps a second gateway out"},
		{LoginsDir, WithFleet, inBackup, "Each version of the proxies' login"},
		{TrialDir, WithFleet, leftOut, "A copy of the database, while another Temporal is tried on it"},
		{ReplacedDir, WithFleet, leftOut, "The database that the last `restore` replaced"},
		{GraceFile, WithFleet, leftOut, "The longest `gateway.shutdownGrace` of a worker, if it exceeds the default"},
		{RecordFile, WithFleet, inBackup, "Each version of the providers file that has been used, without credentials"},
		{BeforeRunFile, WithFleet, leftOut, "While `run` has started the fleet, what the folder had before"},
		{ProviderFlagsDir, WithFleet, leftOut, "The providers that `run` has not listed or not used yet"},

		{"gateway/last-good.json", UntilDown, leftOut, "The last good versions of your files"},
		{ResumeDir, UntilDown, leftOut, "The answers of the unfinished crawls of `run --resume`"},

		{UsageFiles, WithDirectory, inBackup, "The usage of budgets"},
		{usageDirFile, WithDirectory, leftOut, "The last value of `gateway.stateDir`, so that the usage follows a change"},
		{"gateway/pauses.*", WithDirectory, leftOut, "The pauses and the slower rates that sites have asked for"},
		{"gateway/bans.*", WithDirectory, leftOut, "The exits that sites have banned"},
		{"gateway/logouts.json", WithDirectory, leftOut, "The web page's sessions that have been ended"},
		{LogDir, WithDirectory, leftOut, "`worker.log` and `temporal.log`, and `fleet.log` if `run` has started the fleet"},
		{InstancesDir, WithDirectory, leftOut, "The instances of the provider `local`"},
		{RunsDir, WithDirectory, leftOut, "While runs last, the files that their commands are given"},
		{ReportsDir, WithDirectory, leftOut, "The summaries of the latest runs, and their missing and refused URLs"},
		{runsOnlyFile, WithDirectory, leftOut, "Exists if the latest fleet was one that `run` deletes, not one of `up`"},
		{"runs-*.lock", WithDirectory, leftOut, "Show which runs are using the fleet"},
		{"doctor.json", WithDirectory, leftOut, "The test instances of `doctor --create`, until they are gone"},
		{"doctor-report.json", WithDirectory, leftOut, "The report of `doctor --create`"},
		{"doctor.lock", WithDirectory, leftOut, "Keeps a second `doctor --create` out"},
		{folderLock, WithDirectory, leftOut, "Keeps a second `up` out"},
		{"running.json", WithDirectory, leftOut, "Tells other commands how to reach the running fleet"},
		{"control.sock", WithDirectory, leftOut, "The socket for `restart`"},
		{"problems.sock", WithDirectory, leftOut, "The socket for `status`"},
		{"runs.sock", WithDirectory, leftOut, "The socket for `run`"},
		{WorkerFile, WithDirectory, leftOut, "Only under `dev`: the worker's settings"},
		{ProvidersFile, WithDirectory, leftOut, "Only under `dev`: the providers file"},
	}
}

// Find returns the names of the files that match a pattern. Unlike a glob, it does not take a directory that cannot be
// read for an empty one.
func (d *Dir) Find(pattern string) (names []string, _ error) {
	dir := path.Dir(pattern)
	entries, err := os.ReadDir(d.Path(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		name := path.Join(dir, entry.Name())
		if matches, _ := path.Match(pattern, name); matches { // our patterns are valid
			names = append(names, name)
		}
	}
	return names, err
}

// Clear deletes the files whose lifetime is no longer than ended. Temporal and the worker must be stopped.
func (d *Dir) Clear(ended Lifetime) error {
	for _, file := range Files() {
		if file.Lifetime > ended {
			continue
		}
		unfinished, unfinishedErr := d.Find(file.Pattern + TempSuffix)
		names, err := d.Find(file.Pattern)
		if err := cmp.Or(unfinishedErr, err); err != nil {
			return err
		}
		for _, name := range slices.Concat(unfinished, names) {
			if err := os.RemoveAll(d.Path(name)); err != nil {
				return err
			}
		}
	}
	if ended >= WithFleet {
		_ = syscall.Rmdir(d.Path(GatewayDir)) // if it is empty
	}
	_ = atomicfile.SyncDir(d.dir) // not every file system can
	return nil
}

// Remove deletes a dev directory's state, and the directory unless other files are left in it. The lock file
// goes last, so that the directory stays marked and locked until then.
func (d *Dir) Remove() (left bool, _ error) {
	if err := d.Clear(WithDirectory); err != nil {
		return true, err
	}
	if err := os.RemoveAll(d.Path(DevLockFile)); err != nil {
		return true, err
	}
	err := os.Remove(d.dir)
	if errors.Is(err, syscall.ENOTEMPTY) || errors.Is(err, syscall.EEXIST) {
		return true, nil // unrelated files, or a run that has just started
	}
	return false, err
}
