package statedir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
)

// CarryUsage copies the usage of budgets to the directory that the setting gateway.stateDir names, if the fleet last
// ran with another. After "down", and between runs, the old directory has the only record.
func (d *Dir) CarryUsage(setting string) error {
	last, err := os.ReadFile(d.Path(usageDirFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if string(last) == setting {
		return nil
	}
	from := cmp.Or(string(last), d.Path(GatewayDir))
	to := cmp.Or(setting, d.Path(GatewayDir))
	if err := MergeUsage(from, to); err != nil {
		return fmt.Errorf("gateway.stateDir: cannot copy the usage of budgets from %s: %w; "+
			"correct the setting or the permissions", from, err)
	}
	return atomicfile.Write(d.Path(usageDirFile), []byte(setting), FileMode)
}

// UsageDirs returns the directories whose usage the next gateway will have, given the setting gateway.stateDir.
func (d *Dir) UsageDirs(setting string) []string {
	last, _ := os.ReadFile(d.Path(usageDirFile)) // CarryUsage reports the error
	return []string{cmp.Or(string(last), d.Path(GatewayDir)), cmp.Or(setting, d.Path(GatewayDir))}
}

// MergeUsage leaves the usage in one gateway's directory for the next gateway in another, which adds the counts that it
// lacks.
func MergeUsage(from, to string) error {
	for _, path := range budget.StateFiles(from) {
		counts, err := os.ReadFile(path) //nolint:gosec // the owner's choice
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		if err := os.MkdirAll(to, DirMode); err != nil {
			return err
		}
		if err := atomicfile.Write(budget.NewMergedFile(to), counts, FileMode); err != nil {
			return err
		}
	}
	return nil
}
