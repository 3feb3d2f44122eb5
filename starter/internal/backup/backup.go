// Package backup writes a fleet folder to one file, and restores it.
//
// A backup is a tar archive, compressed with gzip, whose gzip comment names the format. It has every file of the folder
// outside the state directory, and of that directory the files that statedir.Files marks for it.
package backup

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/sqlitefile"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const (
	formatPrefix = "egressfleet backup "
	format       = formatPrefix + "1"
)

// Summary describes a backup that was written.
type Summary struct {
	Files       int // outside the state directory
	HasDatabase bool
	// Outside lists the symbolic links that lead out of the folder. The backup has the links, but not their targets.
	Outside []string
	// OfHome lists the hidden files and directories that were left out because the folder is a home directory.
	OfHome []string
	// IgnoreFile is set if the backup was added to that file.
	IgnoreFile string
}

// Write backs up the folder in the working directory to path. The fleet may be running. It replaces an earlier backup
// only once the new one is complete, and never replaces another file.
func Write(ctx context.Context, path string, types providertype.Table) (Summary, error) {
	summary, err := write(ctx, path, types)
	if err != nil && ctx.Err() != nil { // err may call the database damaged, because its check has failed
		return Summary{}, fmt.Errorf("%s was not written: %w", path, context.Cause(ctx))
	}
	return summary, err
}

func write(ctx context.Context, path string, types providertype.Table) (Summary, error) {
	if err := checkReplaceable(ctx, path); err != nil {
		return Summary{}, err
	}

	removeAbandoned(filepath.Dir(path))
	removeAbandoned(folder.StateDir)
	scratch, err := newScratch(filepath.Dir(path))
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err // the scratch directory's name would mean nothing to the user
	}
	if err != nil {
		return Summary{}, fmt.Errorf("cannot write %s: %w", path, err)
	}
	defer scratch.remove()

	ignoreFile, err := folder.KeepOutOfGit(path)
	if err != nil {
		return Summary{}, fmt.Errorf("cannot keep %s out of git: %w; write it outside the folder", path, err)
	}
	unfinished := scratch.file("backup")
	summary, err := writeArchive(ctx, unfinished, scratch.path, types)
	if err != nil {
		return Summary{}, err
	}
	if err := os.Rename(unfinished, path); err != nil {
		return Summary{}, err
	}
	_ = atomicfile.SyncDir(filepath.Dir(path)) // backups often go to a network share, which may not support it
	summary.IgnoreFile = ignoreFile
	return summary, nil
}

// checkReplaceable also protects an earlier backup from a scheduled run that follows the loss of the database.
func checkReplaceable(ctx context.Context, path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil: // writing reports any other cause than a new name
		return nil
	case info.Mode().IsRegular() && info.Size() == 0: // as from mktemp
		return nil
	case !isBackup(path):
		return fmt.Errorf("%s exists and is not a backup; choose another name", path)
	case !statedir.At(folder.StateDir).HasFleet() && mayHaveDatabase(ctx, path):
		return fmt.Errorf("%s was kept, because the folder's database is missing or new; "+
			"restore that backup if the database was lost, or choose another name", path)
	default:
		return nil
	}
}

func writeArchive(ctx context.Context, path, scratch string, types providertype.Table) (Summary, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, statedir.FileMode) //nolint:gosec // in scratch
	if err != nil {
		return Summary{}, err
	}
	defer f.Close()
	zipped := gzip.NewWriter(f)
	zipped.Comment = format
	zipped.ModTime = time.Now()
	a := archive{tar: tar.NewWriter(zipped), gatewayDir: gatewayDir(settings.InForce()), isHome: isHome()}
	// The state goes first, so that the providers file is at least as new as the database.
	if err := a.addState(ctx, scratch, types); err != nil {
		return Summary{}, err
	}
	if err := a.addUserFiles(ctx); err != nil {
		return Summary{}, err
	}
	return a.Summary, errors.Join(a.tar.Close(), zipped.Close(), f.Sync(), f.Close())
}

// archive is a backup that is being written.
type archive struct {
	tar        *tar.Writer
	gatewayDir string
	isHome     bool
	Summary
}

func (a *archive) addState(ctx context.Context, scratch string, types providertype.Table) error {
	state := statedir.At(folder.StateDir)
	if _, err := state.LoadRecord(types); err != nil { // Restore would refuse the backup
		return err
	}
	a.HasDatabase = state.Has(statedir.DatabaseFile)
	for _, file := range statedir.Files() {
		var err error
		switch {
		case !file.InBackup, file.Lifetime == statedir.WithDatabase && !a.HasDatabase:
		case file.Pattern == statedir.DatabaseFile:
			err = a.addDatabase(ctx, state.Path(statedir.DatabaseFile), scratch)
		case file.Pattern == statedir.UsageFiles:
			err = a.addUsage(ctx)
		default:
			err = eachFile(state, file.Pattern, func(name string) error {
				return a.addFile(ctx, state.Path(name), state.Path(name))
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (a *archive) addDatabase(ctx context.Context, database, scratch string) error {
	copied := filepath.Join(scratch, statedir.DatabaseFile)
	if err := sqlitefile.Copy(ctx, database, copied); err != nil {
		return fmt.Errorf("cannot copy %s: %w", database, err)
	}
	if err := sqlitefile.Check(ctx, copied); err != nil {
		return fmt.Errorf("%s is damaged: %w", database, err)
	}
	return a.addFile(ctx, database, copied)
}

// addUsage adds the counts of budgets. The database has them too, but a folder has none between its runs.
func (a *archive) addUsage(ctx context.Context) error {
	for _, path := range budget.StateFiles(a.gatewayDir) {
		name := filepath.Join(folder.StateDir, statedir.GatewayDir, filepath.Base(path))
		if err := a.addFile(ctx, name, path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// addUserFiles leaves out other backups, which would make each backup larger than the last.
//
// The folder of the packaged service is also its user's home. The hidden files there are not the fleet's: they are a
// cloud's credentials, SSH keys and the shell's history.
func (a *archive) addUserFiles(ctx context.Context) error {
	return filepath.WalkDir(".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, fs.ErrNotExist), path == ".":
			return nil
		case err != nil:
			return err
		case isScratch(entry.Name()):
			removeIfAbandoned(path)
			return skip(entry)
		case path == folder.StateDir, entry.IsDir() && isSameFile(path, a.gatewayDir):
			return skip(entry)
		case a.isHome && isHidden(path) && path != folder.IgnoreFile:
			a.OfHome = append(a.OfHome, path)
			return skip(entry)
		case entry.IsDir():
			return a.tar.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: path + "/", Mode: statedir.DirMode})
		case entry.Type() == fs.ModeSymlink:
			a.Files++
			return a.addLink(path)
		case entry.Type().IsRegular() && !isBackup(path):
			a.Files++
			return a.addFile(ctx, path, path)
		default:
			return nil
		}
	})
}

func skip(entry fs.DirEntry) error {
	if entry.IsDir() {
		return filepath.SkipDir
	}
	return nil
}

func (a *archive) addLink(path string) error {
	target, err := os.Readlink(path)
	if err != nil {
		return err
	}
	if filepath.IsAbs(target) || !filepath.IsLocal(filepath.Join(filepath.Dir(path), target)) {
		a.Outside = append(a.Outside, path)
	}
	return a.tar.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: path, Linkname: target})
}

// addFile stores the file at path under name. Of a file that grows meanwhile, it stores what was there at the start.
func (a *archive) addFile(ctx context.Context, name, path string) error {
	f, err := os.Open(path) //nolint:gosec // a file of the user's folder
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	header := &tar.Header{Name: name, Size: info.Size(), Mode: int64(info.Mode() & ownerOnly), ModTime: info.ModTime()}
	if err := a.tar.WriteHeader(header); err != nil {
		return err
	}
	_, err = io.CopyN(a.tar, interruptible{ctx, f}, info.Size())
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%s changed while it was read; try again", name)
	}
	return err
}

// ownerOnly masks the permissions of a file, because the folder holds credentials.
const ownerOnly fs.FileMode = 0o700
