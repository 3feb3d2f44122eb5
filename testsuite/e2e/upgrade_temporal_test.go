//go:build tools

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

const (
	// newerTemporal is a Temporal CLI with server 1.31 or newer.
	newerTemporal = "conda-temporal"
	// With these defaults of 1.32, server 1.31 also looks for each schedule in a table that 1.29 does not create.
	newerDefaults = "--dynamic-config-value history.enableChasm=true " +
		"--dynamic-config-value history.enableCHASMSchedulerRouting=true " +
		"--dynamic-config-value history.enableCHASMSchedulerSentinels=true"

	lastWithoutMigration = "0.4.0"
	trialMessage         = "on a copy of the database"
	versionFile          = "state/temporal.db-version"
	trialDir             = "state/temporal-trial"
)

func TestUpgrade_TemporalMigratesFolderAndGoesBack(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstWithFolders, func(t *testing.T, from release) {
		f := startFleetOf(t, from.build(t))
		f.stop()
		instances := f.Instances()

		f.installRelease(bin)
		f.installNewerTemporal("")
		f.start()
		require.Contains(t, f.up.Log.String(), trialMessage)
		f.requireTemporalWorks()
		require.Equal(t, instances, f.Instances())
		f.starter("scale", "default", "--replicas", "3", "--wait")
		f.stop()

		f.start()
		require.NotContains(t, f.up.Log.String(), trialMessage)
		f.stop()

		f.install(temporalProgram, "")
		f.start()
		f.requireTemporalWorks()
		require.Contains(t, f.starter("timeline", "pool", "default"), "from 2 to 3")
		f.starter("scale", "default", "--replicas", "1", "--wait")
		f.requireDownDeletesInstances()
	})
}

func TestUpgrade_TemporalMigratesDevDirectory(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstRelease, func(t *testing.T, from release) {
		f := &supervisedFleet{folderFixture: folderFixture{fixture: newDevFixture(t)}}
		f.Bin = from.build(t)
		f.StartDev().Interrupt()
		instances := f.Instances()

		f.installRelease(bin)
		f.installNewerTemporal("")
		dev := f.StartDev()
		f.requireTemporalWorks()
		require.Subset(t, f.Instances(), instances)
		dev.Interrupt()

		f.install(temporalProgram, "")
		f.starter("dev", "clean")
		require.Empty(t, f.Instances())
	})
}

func TestUpgrade_TemporalMigratesOnEveryKindOfStart(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*supervisedFleet){
		"restart": func(f *supervisedFleet) { f.starter("restart") },
		"crash":   (*supervisedFleet).killTemporal,
		"run": func(f *supervisedFleet) {
			f.stop()
			f.starter("run", "--", filepath.Join(f.Bin, "starter"), "gc", "status")
			f.start()
		},
		"restore": func(f *supervisedFleet) {
			backup := filepath.Join(f.T.TempDir(), "fleet.tar.gz")
			f.starter("backup", backup)
			f.starter("restart")
			f.stop()
			f.starter("restore", backup)
			f.start()
		},
		"no recorded version": func(f *supervisedFleet) {
			f.stop()
			require.NoError(f.T, os.Remove(f.Path(versionFile)))
			f.start()
		},
		"killed trial": func(f *supervisedFleet) {
			f.stop()
			f.installNewerTemporal("kill -9 $PPID; exit")
			_, err := f.TryRun("starter", "up")
			require.Error(f.T, err)
			require.DirExists(f.T, f.Path(trialDir))
			f.installNewerTemporal("")
			f.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFleetOf(t, bin)
			instances := f.Instances()
			f.installNewerTemporal("")
			start(f)
			f.requireTemporalWorks()
			require.Equal(t, instances, f.Instances())
			require.NoDirExists(t, f.Path(trialDir))
			f.requireDownDeletesInstances()
		})
	}
}

func TestUpgrade_TemporalRecordedByReleaseIsRepaired(t *testing.T) {
	t.Parallel()
	for name, install := range map[string]func(*supervisedFleet){
		"newer": func(f *supervisedFleet) { f.installNewerTemporal("") },
		"older": func(f *supervisedFleet) { f.install(temporalProgram, "") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFleetOf(t, releasesSince(t, lastWithoutMigration)[0].build(t))
			f.stop()
			recorded := f.Read(versionFile)
			f.installNewerTemporal("")
			f.up = fleettest.Start(t, f.Command("starter", "up"))
			f.up.WaitUntil(func() bool { return f.Read(versionFile) != recorded })
			f.starterFails("gc", "status")
			_ = f.up.Stop(os.Interrupt) // it may not have become ready

			f.installRelease(bin)
			install(f)
			f.start()
			f.requireTemporalWorks()
			f.requireDownDeletesInstances()
		})
	}
}

func TestUpgrade_TemporalIsNotGivenToAnUpThatCannotMigrate(t *testing.T) {
	t.Parallel()
	f := startFleetOf(t, releasesSince(t, lastWithoutMigration)[0].build(t))
	f.installRelease(bin)
	f.installNewerTemporal("")
	require.Contains(t, f.starterFails("restart"), "stop it and start it again")
	f.requireTemporalWorks()
	f.requireDownDeletesInstances()
}

func TestUpgrade_TemporalThatFailsItsTrialIsRefused(t *testing.T) {
	t.Parallel()
	f := startFleetOf(t, bin)
	f.installNewerTemporal(`set -- "$@" --dynamic-config-value frontend.enableSchedules=false`)
	require.Contains(t, f.starterFails("restart"), "reading the list of schedules")
	f.requireTemporalWorks()
	f.stop()

	database := f.Read("state/temporal.db")
	recorded := f.Read(versionFile)
	f.installNewerTemporal("exit 1")
	require.Contains(t, f.starterFails("up"), "Install a Temporal CLI with server 1.")
	unchanged := database == f.Read("state/temporal.db") // Equal would print both
	require.True(t, unchanged)
	require.Equal(t, recorded, f.Read(versionFile))

	f.install(temporalProgram, "")
	f.start()
	f.requireTemporalWorks()

	// The other way forward is a new database.
	f.installNewerTemporal("exit 1")
	f.requireDownDeletesInstances()
	f.start()
	f.requireTemporalWorks()
	f.requireDownDeletesInstances()
}

func startFleetOf(t *testing.T, programs string) *supervisedFleet {
	t.Helper()
	target := startSite(t, true).Listener.Addr().String()
	f := &supervisedFleet{folderFixture: newFolderFixtureOf(t, programs, "--provider", "local", "--health-target", target)}
	f.installRelease(programs)
	f.start()
	f.requireTemporalWorks()
	return f
}

// installNewerTemporal overwrites Temporal. Before a server starts on a copy of the database, the shell runs onCopy.
func (f *supervisedFleet) installNewerTemporal(onCopy string) {
	f.T.Helper()
	newer, err := exec.LookPath(newerTemporal)
	require.NoError(f.T, err, "`.ci/full upgrade` installs it")
	script := fmt.Sprintf(`#!/bin/sh
		export TEMPORAL_VERSION_CHECK_DISABLED=1
		[ "$1" = server ] || exec '%[1]s' "$@"
		if [ -e '%[2]s/temporal.db' ]; then :
			%[3]s
		fi
		exec '%[1]s' "$@" %[4]s`, newer, f.Path(trialDir), onCopy, newerDefaults)
	path := filepath.Join(f.Bin, temporalProgram)
	require.NoError(f.T, program.WriteExecutable(path+".new", script))
	require.NoError(f.T, os.Rename(path+".new", path))
}

// requireTemporalWorks reads a schedule and lists the proxies.
func (f *supervisedFleet) requireTemporalWorks() {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		out, err := f.TryRun("starter", "gc", "status")
		require.NoError(c, err, out)
	}, fleettest.Timeout, fleettest.Tick)
	require.Contains(f.T, f.starter("get"), "Running")
}

func (f *supervisedFleet) requireDownDeletesInstances() {
	f.T.Helper()
	f.stop()
	f.starter("down")
	require.Empty(f.T, f.Instances())
}
