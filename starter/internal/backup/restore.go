package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/sqlitefile"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// Result describes a restore.
type Result struct {
	Made        time.Time
	HasDatabase bool
	Replaced    bool     // the folder's own database is now in statedir.ReplacedDir
	Added       []string // the files that the folder lacked
	Kept        []string // the files of the folder that differ from the backup's
	// LacksUsage is true if there are budgets, and the folder had no counts of its own. Later traffic is then forgotten.
	LacksUsage bool
	// LacksProviders is true if the providers file is the backup's, and the folder had no record of later ones.
	LacksProviders bool
}

// Restore puts the database of the backup at path into the working directory, and adds the files that are missing
// there. It keeps every file that exists: an older one could bring back a revoked token, a credential that no longer
// works, or a providers file that lacks a provider with instances. Only an ignore file is changed, to add rules.
//
// It changes nothing unless the whole backup is intact and belongs to this fleet. Once it has opened the backup, a
// process of root becomes one of the folder's owner for good.
func Restore(ctx context.Context, path string, types providertype.Table) (Result, error) {
	f, err := os.Open(path) //nolint:gosec // the user names the file
	if err != nil {
		return Result{}, err
	}
	defer f.Close()
	if err := becomeOwner(); err != nil {
		return Result{}, err
	}
	if err := checkDestination(); err != nil {
		return Result{}, err
	}

	if err := ignoreNewState(); err != nil {
		return Result{}, err
	}
	state, err := lockFolder()
	if err != nil {
		return Result{}, err
	}
	defer state.Close()

	removeAbandoned(filepath.Dir(path))
	removeAbandoned(state.Root())
	scratch, err := newScratch(state.Root())
	if err != nil {
		return Result{}, err
	}
	defer scratch.remove()
	unpacked := scratch.file("folder")
	if err := os.Mkdir(unpacked, statedir.DirMode); err != nil {
		return Result{}, err
	}

	r := restore{state: state, unpacked: unpacked, saved: statedir.At(filepath.Join(unpacked, folder.StateDir))}
	if r.Made, err = extract(ctx, f, unpacked); err == nil {
		err = r.check(ctx, types)
	}
	if ctx.Err() != nil { // err may call the backup damaged
		err = context.Cause(ctx)
	}
	if err != nil {
		return Result{}, fmt.Errorf("nothing was restored from %s: %w", path, err)
	}

	err = r.addMissingFiles(ctx)
	if ctx.Err() != nil {
		return Result{}, fmt.Errorf("the restore is unfinished: %w; run it again", context.Cause(ctx))
	}
	if err != nil {
		return Result{}, err
	}

	// The rest is quick, and is best done whole.
	if err := errors.Join(r.mergeUsage(), r.addLogins(context.WithoutCancel(ctx))); err != nil {
		return Result{}, err
	}
	r.LacksProviders = !state.Has(statedir.RecordFile) && slices.Contains(r.Added, folder.ProvidersFile)
	if r.record.Installation != "" {
		if err := state.SaveRecord(r.record); err != nil {
			return Result{}, err
		}
	}
	if r.HasDatabase {
		err = r.replaceDatabase()
	}
	return r.Result, err
}

// lockFolder locks the folder against every other command that uses its state.
func lockFolder() (*statedir.Dir, error) {
	state, err := statedir.OpenFolderAlone()
	if !errors.Is(err, statedir.ErrFolderInUse) {
		return state, err
	}
	if _, startedByRun := statedir.At(folder.StateDir).BeforeRun(); startedByRun {
		return nil, errors.New(`"egressfleet run" is using this folder; wait until it has ended`)
	}
	return nil, fmt.Errorf("%w; stop that first with Ctrl-C, which leaves the instances running", err)
}

// checkDestination keeps the folder's credentials from being mixed with unrelated files, as in a person's home
// directory. Hidden files do not count, because the home of the packaged service has them, and is its folder.
func checkDestination() error {
	entries, err := os.ReadDir(".")
	if err != nil {
		return err
	}
	var unrelated string
	for _, entry := range entries {
		switch name := entry.Name(); {
		case name == folder.SettingsFile, name == folder.StateDir:
			return nil
		case name != "lost+found" && !isHidden(name) && !isBackup(name):
			unrelated = name
		}
	}
	if unrelated == "" {
		return nil
	}
	here, _ := os.Getwd()
	return fmt.Errorf(`%s is neither a fleet folder nor empty (it has %q); name a new directory, as in `+
		`"egressfleet restore FILE crawl"`, here, unrelated)
}

// restore holds the state of one call of Restore.
type restore struct {
	state    *statedir.Dir
	unpacked string           // the backup's folder
	saved    *statedir.Dir    // the state directory in it
	record   *statedir.Record // the backends of both
	Result
}

// check verifies the unpacked backup, and sets r.record.
func (r *restore) check(ctx context.Context, types providertype.Table) error {
	r.HasDatabase = r.saved.Has(statedir.DatabaseFile)
	if r.HasDatabase {
		if err := sqlitefile.Check(ctx, r.saved.Path(statedir.DatabaseFile)); err != nil {
			return fmt.Errorf("its database is damaged (%w); use another backup", err)
		}
	}

	saved, err := r.saved.LoadRecord(types)
	if err != nil {
		return err
	}
	if r.record, err = r.state.LoadRecord(types); err != nil {
		// The backup's record replaces the damaged one, but may lack later backends.
		r.record = statedir.NewRecord(types)
		r.record.Version = saved.Version
		r.record.Partial = true
	}

	theirs := cmp.Or(saved.Installation, installationIn(r.unpacked))
	configured := settings.InForce().Installation
	// A later "down" would delete the instances of whichever fleet the backup is of.
	if configured == "" && r.record.Installation == "" && exists(folder.SettingsFile) {
		return fmt.Errorf("it may be of another fleet, because %s names no installation; correct or remove that file",
			folder.SettingsFile)
	}
	for _, ours := range []string{r.record.Installation, configured} {
		if ours != "" && ours != theirs {
			return fmt.Errorf("it is of the installation %q, but this folder has %q; restore it in an empty directory",
				theirs, ours)
		}
	}

	if saved.Installation != "" {
		r.record.Installation = saved.Installation
		r.record.Partial = r.record.Partial || saved.Partial
		r.record.Merge(saved)
	}
	return nil
}

// installationIn returns the installation in the settings of the folder dir, or "" if they cannot be read.
func installationIn(dir string) string {
	sources := config.Sources{File: filepath.Join(dir, folder.SettingsFile)}
	text, err := sources.ReadFile()
	if err != nil {
		return ""
	}
	version, _ := sources.Parse(text) // the result has the settings that are valid
	return version.Installation
}

func (r *restore) addMissingFiles(ctx context.Context) error {
	return filepath.WalkDir(r.unpacked, func(source string, entry fs.DirEntry, err error) error {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		name, err := filepath.Rel(r.unpacked, source)
		if err != nil {
			return err
		}
		if name == folder.StateDir {
			return filepath.SkipDir
		}
		if entry.IsDir() {
			return r.prepareDir(ctx, source, name)
		}
		_, err = os.Lstat(name)
		if errors.Is(err, fs.ErrNotExist) {
			r.Added = append(r.Added, name)
			return copyEntry(ctx, source, name)
		}
		if err == nil && !sameContent(ctx, source, name) {
			r.Kept = append(r.Kept, name)
		}
		return err
	})
}

// prepareDir makes the folder's directory dir ready for the files of the backup's directory savedDir.
func (r *restore) prepareDir(ctx context.Context, savedDir, dir string) error {
	if err := os.MkdirAll(dir, statedir.DirMode); err != nil {
		return err
	}
	removeAbandoned(dir)
	return r.addIgnoreRules(ctx, savedDir, dir)
}

// mergeUsage leaves the backup's counts of budgets for the next gateway, which adds those that it lacks.
func (r *restore) mergeUsage() error {
	cfg := settings.InForce() // which may have come with the backup
	dir := gatewayDir(cfg)
	r.LacksUsage = len(cfg.Gateway.Budgets) > 0 && !slices.ContainsFunc(budget.StateFiles(dir), exists)
	return statedir.MergeUsage(r.saved.Path(statedir.GatewayDir), dir)
}

// addLogins may overwrite a file, because its name is a digest of its content.
func (r *restore) addLogins(ctx context.Context) error {
	removeAbandoned(r.state.Path(statedir.LoginsDir))
	return eachFile(r.saved, statedir.LoginsDir, func(name string) error {
		if err := os.MkdirAll(r.state.Path(statedir.LoginsDir), statedir.DirMode); err != nil {
			return err
		}
		return copyEntry(ctx, r.saved.Path(name), r.state.Path(name))
	})
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// replaceDatabase moves the new database in last. If the process is killed before that, the folder has none, which "up"
// handles safely, and never a database with the write-ahead log of another.
func (r *restore) replaceDatabase() error {
	if err := r.state.ForgetRuns(); err != nil {
		return err
	}

	var all, records []string
	for _, file := range statedir.Files() {
		if file.Lifetime != statedir.WithDatabase {
			continue
		}
		all = append(all, file.Pattern)
		if file.InBackup && file.Pattern != statedir.DatabaseFile {
			records = append(records, file.Pattern)
		}
	}

	// The database of an unfinished restore is only a copy of a backup, and must not displace the folder's own.
	r.Replaced = r.state.Has(statedir.DatabaseFile) && !r.state.Has(statedir.RestoredFile)
	if r.Replaced {
		replaced := statedir.At(r.state.Path(statedir.ReplacedDir))
		if err := errors.Join(os.RemoveAll(replaced.Root()), os.Mkdir(replaced.Root(), statedir.DirMode)); err != nil {
			return err
		}
		if err := move(r.state, replaced, all...); err != nil {
			return err
		}
	}

	if err := r.state.Clear(statedir.WithDatabase); err != nil {
		return err
	}
	if err := os.WriteFile(r.state.Path(statedir.RestoredFile), nil, statedir.FileMode); err != nil {
		return err
	}
	if err := atomicfile.SyncDir(r.state.Root()); err != nil {
		return err
	}

	err := move(r.saved, r.state, append(records, statedir.DatabaseFile)...)
	return errors.Join(err, atomicfile.SyncDir(r.state.Root()))
}

// move moves those of the named files that exist.
func move(from, to *statedir.Dir, names ...string) error {
	for _, name := range names {
		if err := os.Rename(from.Path(name), to.Path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
