package statedir

import (
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// NeededPaths returns the directory, and whatever in it a fleet must be able to use.
//
// It leaves out what a fleet never reads, so that a leftover of "sudo egressfleet doctor" or a volume's lost+found
// stops nothing: the logs, which a start replaces, the files of doctor, the reports and the histories of runs, and all
// that Files does not declare.
func (d *Dir) NeededPaths() []string {
	paths := []string{d.dir, d.Path(DevLockFile), d.Path(GatewayDir), d.Path(LogDir)}
	unread := []string{LogDir, "doctor-report.json", "doctor.lock", ReplacedDir, ReportsDir, ResumeDir}
	for _, file := range Files() {
		if slices.Contains(unread, file.Pattern) {
			continue
		}
		names, _ := d.Find(file.Pattern) // a directory that cannot be read is among paths
		for _, name := range names {
			if name == RunsDir { // each run has a directory of its own there
				paths = append(paths, d.Path(name))
				continue
			}
			_ = filepath.WalkDir(d.Path(name), func(path string, _ fs.DirEntry, _ error) error {
				paths = append(paths, path)
				return nil
			})
		}
	}
	return paths
}

// GiveToOwner leaves the directory usable for its owner after a process of root has written to it.
func (d *Dir) GiveToOwner() { folder.GiveToOwner(filepath.Dir(d.dir), filepath.Base(d.dir)) }
