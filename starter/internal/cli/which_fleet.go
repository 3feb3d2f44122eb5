package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// This file decides on which fleet a command acts. Most fleets have the default ports, so an address alone does not
// say whose VMs a command would delete. The first of these that applies decides:
//
//  1. --temporal-address, --api or --config.
//  2. The working directory, if it is a fleet folder.
//  3. An address in the environment.
//  4. The folder above the working directory, or above the files of -f. If they differ, the command is refused.
//  5. The default address.
//
// A folder is entered, because the paths in its settings are relative. So a command must read or anchor the files that
// its flags name before it connects.

const envTemporalAddress = "TEMPORAL_ADDRESS"

// A choice is the fleet that a command is meant for.
type choice struct {
	// installation is the one that must answer. It is empty if any may.
	installation string
	// folder is where the command has learned of the fleet. It is the zero value for an address.
	folder fleetdir.Found
	// isRunning is set if the address is that of the folder's running fleet.
	isRunning bool
	// isEvident is set if the user stands in the fleet's folder, or has given its address and no sign of a folder.
	isEvident bool
}

// connectToChosen connects to the fleet that the user means, and to no other.
func (a *app) connectToChosen(ctx context.Context) (_ Fleet, done func(), _ error) {
	if a.chosen == nil { // completion connects several times, and the first may enter a folder
		chosen, err := a.chooseFleet()
		if err != nil {
			return nil, nil, err
		}
		a.chosen = &chosen
	}
	f, done, err := a.Connect(ctx, a.temporal)
	if err != nil {
		return nil, nil, err
	}
	if err := a.checkInstallation(ctx, f); err != nil {
		done()
		return nil, nil, err
	}
	return f, done, nil
}

// chooseFleet also enters the fleet's folder, if it has one.
func (a *app) chooseFleet() (choice, error) {
	if err := a.loadWorkerSettings(); err != nil { // completion has not done that
		return choice{}, err
	}
	if worker := a.temporal.Worker; worker != nil {
		return choice{installation: worker.Installation, isEvident: true}, nil
	}
	if a.temporal.Address != "" {
		return choice{isEvident: true}, nil
	}
	candidates := candidateFolders(a.manifests)
	if len(candidates) == 0 {
		return choice{isEvident: os.Getenv(envTemporalAddress) != ""}, nil
	}
	standsInFolder := candidates[0].IsWorkingDir && candidates[0].HasState
	if !standsInFolder && environmentNamesTemporal(candidates[0]) {
		return choice{}, nil
	}
	found, err := onlyFolder(candidates)
	if err != nil {
		return choice{}, err
	}

	// If a folder has never run, the port may be its own or that of a worker, so the installation there must tell.
	usesVariable := !standsInFolder && namesOtherPort(config.EnvTemporalPort, found.LastRun().Temporal)
	if found.HasOwnTemporal() && !usesVariable {
		running, err := enterRunning(found)
		return choice{installation: running.Installation, folder: found, isRunning: true, isEvident: standsInFolder}, err
	}
	if found.Fault != nil {
		return choice{}, usagef("cannot tell which fleet %s belongs to: %w; name the fleet with --temporal-address",
			found.Dir, found.Fault)
	}
	return choice{installation: found.Installation, folder: found}, nil
}

// candidateFolders returns the folder of the working directory, and then those of the files, as far as they have one.
func candidateFolders(files []string) (all []fleetdir.Found) {
	if found, ok := fleetdir.Find(); ok && !devRunsNearerThan(found) {
		all = append(all, found)
	}
	for _, file := range files {
		if file == standardInput {
			continue
		}
		if found, ok := fleetdir.FindForFile(file); ok {
			all = append(all, found)
		}
	}
	return all
}

// devRunsNearerThan reports whether "egressfleet dev" runs in the working directory, or between that and a folder. Its
// user means that fleet, which has the default address.
func devRunsNearerThan(found fleetdir.Found) bool {
	dir, err := folder.RealPath(".")
	if err != nil {
		return false
	}
	for ; dir != found.Dir && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if devRunsIn(dir) {
			return true
		}
	}
	return !found.HasState && devRunsIn(found.Dir)
}

func devRunsIn(dir string) bool {
	state := cmp.Or(os.Getenv(config.EnvDevDir), statedir.DefaultDevDir)
	if !filepath.IsAbs(state) {
		state = filepath.Join(dir, state)
	}
	log := statedir.At(state).Path(statedir.LogDir, statedir.ServerLog)
	_, err := os.Stat(log) //nolint:gosec // the user's own directory
	return err == nil && logfile.HasWriter(log)
}

// onlyFolder fails if the candidates are of two fleets. A clone is of the same fleet as its original.
func onlyFolder(candidates []fleetdir.Found) (fleetdir.Found, error) {
	chosen := candidates[0]
	for _, other := range candidates[1:] {
		sameInstallation := other.Installation != "" && other.Installation == chosen.Installation
		switch {
		case other.Dir == chosen.Dir:
		case sameInstallation && !other.HasState:
		case sameInstallation && !chosen.HasState:
			chosen = other
		default:
			return fleetdir.Found{}, usagef("this command could mean the fleet of %s or that of %s; run it in the folder "+
				`that you mean, and pass a file of the other one as "-f - < FILE"`, chosen.Dir, other.Dir)
		}
	}
	return chosen, nil
}

// environmentNamesTemporal reports whether a variable or Temporal's profile file takes the place of a folder.
func environmentNamesTemporal(found fleetdir.Found) bool {
	if os.Getenv(envTemporalAddress) != "" {
		return true
	}
	if last := found.LastRun().Temporal; last != "" && namesOtherPort(config.EnvTemporalPort, last) {
		return true
	}
	server, err := resolveServer(Temporal{})
	if err != nil {
		return false // such as a missing key, which a folder does not need
	}
	fallback, _ := defaultTemporal() // resolveServer has checked it
	return server.Options.HostPort != fallback.Address()
}

// namesOtherPort reports whether a variable has a port other than that of a folder's address. The same variables move
// the ports of "up", so one that has the folder's port stands for the folder, even after another fleet has taken it.
func namesOtherPort(variable, address string) bool {
	port := os.Getenv(variable)
	return port != "" && !strings.HasSuffix(address, ":"+port)
}

// enterRunning makes a folder the working directory, and fails unless its fleet is running.
func enterRunning(found fleetdir.Found) (fleetdir.Running, error) {
	if !found.IsWorkingDir {
		if err := os.Chdir(found.Dir); err != nil {
			return fleetdir.Running{}, err
		}
	}
	running, _, err := fleetdir.Current()
	if err == nil {
		return running, nil
	}
	if !found.IsWorkingDir {
		if errors.Is(err, fleetdir.ErrNotRunning) {
			err = fmt.Errorf("%w there", err)
		}
		err = fmt.Errorf("%s: %w", found.Dir, err)
	}
	return running, codedError{err, exitUnavailable}
}

// otherFleetError says that Temporal has answered, but for another installation.
type otherFleetError struct{ error }

func otherFleetf(format string, args ...any) error {
	return codedError{otherFleetError{fmt.Errorf(format, args...)}, exitUnavailable}
}

// checkInstallation fails if another fleet than the chosen one has answered. That can happen even to a folder that is
// running: in a container, whose ports are not this machine's, or while its Temporal restarts.
func (a *app) checkInstallation(ctx context.Context, f Fleet) error {
	namesOtherNamespace := a.temporal.Namespace != "" && a.temporal.Namespace != "default"
	overridesFolder := namesOtherNamespace && a.temporal.Worker == nil
	if a.chosen.installation == "" || overridesFolder {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	answered, err := f.Installation(ctx)
	if err != nil && a.chosen.isRunning { // its own process has published the address, and a change may still work
		return nil
	}
	if err != nil {
		return fmt.Errorf("asking Temporal for its installation: %w", err)
	}
	if answered == "" || answered == a.chosen.installation { // a Temporal without an installation has no instances
		return nil
	}

	if a.temporal.Worker != nil {
		return otherFleetf("%s belongs to the installation %s, but %s answers; set %s and TEMPORAL_NAMESPACE as "+
			"for that worker", a.configFile, a.chosen.installation, answered, envTemporalAddress)
	}
	found := a.chosen.folder
	address := "the default address"
	fix := `start it with "egressfleet up", or name the fleet that you mean with --temporal-address`
	switch {
	case a.chosen.isRunning:
		address = "its Temporal's address"
		fix = `run this command where its "egressfleet up" runs, or give it another temporal.port`
	case found.IsForeign:
		fix = "another user owns that folder, so run this command in it, or name the fleet with --temporal-address"
	}
	return otherFleetf("%s belongs to the installation %s, but %s answers at %s; %s",
		found.Dir, a.chosen.installation, answered, address, fix)
}

// changeFleet is withFleet for a command that changes something. Unless the fleet is evident, it first names the
// installation, so that the name precedes a question or a long wait.
func (a *app) changeFleet(ctx context.Context, fn func(context.Context, Fleet) error) error {
	return a.withFleet(ctx, func(ctx context.Context, f Fleet) error {
		if !a.chosen.isEvident {
			a.nameInstallation(ctx, f)
		}
		return fn(ctx, f)
	})
}

// nameInstallation ignores an error, because a change may work while Temporal cannot list workflows.
func (a *app) nameInstallation(ctx context.Context, f Fleet) {
	ctx, cancel := context.WithTimeout(ctx, fallbackTimeout)
	defer cancel()
	if name, _ := f.Installation(ctx); name != "" {
		a.warn("acting on the installation %s", name)
	}
}
