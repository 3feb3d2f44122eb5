package cli

import (
	"fmt"
	"os"

	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// checkDisk returns an error if t selects a fleet that "up" or "dev" runs from the working
// directory, and its disk is full.
func checkDisk(t Temporal) error {
	switch _, isFolder, _ := fleetdir.Current(); {
	case t.namesFleet():
		return nil
	case isFolder:
		return disk.Check(folder.StateDir)
	case os.Getenv(envTemporalAddress) != "":
		return nil
	default:
		return disk.CheckRunningDev()
	}
}

// mindingDisk calls request, and names a full disk as the reason if the fleet is unavailable. It
// warns even if request succeeds, because reads keep working for a while and show a stale state.
func (a *app) mindingDisk(request func() error) error {
	if a.CheckDisk == nil {
		return request()
	}
	warned := false
	check := func() error {
		full := a.CheckDisk(a.temporal)
		if full != nil && !warned {
			a.warn("%v; %s", full, disk.FullAdvice)
			warned = true
		}
		return full
	}
	_ = check()
	err := request()
	if err == nil {
		return nil
	}
	if full := check(); full != nil && exitCodeOf(err) == exitUnavailable {
		return codedError{fmt.Errorf("the fleet is unavailable, because %w", full), exitUnavailable}
	}
	return err
}
