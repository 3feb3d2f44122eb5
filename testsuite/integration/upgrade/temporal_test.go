//go:build tools

package upgrade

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
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const (
	// newerTemporal is a Temporal CLI with server 1.31 or newer.
	newerTemporal = "conda-temporal"
	// With these defaults of 1.32, server 1.31 also looks for each schedule in a table that 1.29 does not create.
	newerDefaults = "--dynamic-config-value history.enableChasm=true " +
		"--dynamic-config-value history.enableCHASMSchedulerRouting=true " +
		"--dynamic-config-value history.enableCHASMSchedulerSentinels=true"

	lastWithoutMigration = "0.4.0"
	lastWithOpenTemporal = "0.9.0"
	trialMessage         = "on a copy of the database"
	versionFile          = "state/temporal.db-version"
	trialDir             = "state/temporal-trial"
)

func TestUpgrade_TemporalMigratesFolderAndGoesBack(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstWithFolders, func(t *testing.T, from release) {
		f := startFleetOf(t, from.build(t))
		requireReplays(f.Env)
		f.Stop()
		instances := f.Instances()

		f.InstallRelease(fleettest.Programs())
		installNewerTemporal(f, "")
		f.Start()
		require.Contains(t, f.Up.Log.String(), trialMessage)
		requireTemporalWorks(f)
		require.Equal(t, instances, f.Instances())
		f.CLI("scale", "default", "--replicas", "3", "--wait")
		f.Stop()

		f.Start()
		require.NotContains(t, f.Up.Log.String(), trialMessage)
		f.Stop()

		f.Install(fleettest.TemporalProgram, "")
		f.Start()
		requireTemporalWorks(f)
		require.Contains(t, f.CLI("timeline", "pool", "default"), "from 2 to 3")
		f.CLI("scale", "default", "--replicas", "1", "--wait")
		requireDownDeletesInstances(f)
	})
}

func TestUpgrade_TemporalMigratesDevDirectory(t *testing.T) {
	t.Parallel()
	forReleasesSince(t, firstRelease, func(t *testing.T, from release) {
		f := &fleettest.Supervised{Folder: fleettest.Folder{Env: fleettest.NewDev(t)}}
		f.Bin = from.build(t)
		released := f.StartDev()
		requireReplays(f.Env, "--installation", "dev")
		released.Interrupt()
		instances := f.Instances()

		f.InstallRelease(fleettest.Programs())
		installNewerTemporal(f, "")
		dev := f.StartDev()
		requireTemporalWorks(f)
		require.Subset(t, f.Instances(), instances)
		dev.Interrupt()

		f.Install(fleettest.TemporalProgram, "")
		f.CLI("dev", "clean")
		require.Empty(t, f.Instances())
	})
}

func TestUpgrade_TemporalMigratesOnEveryKindOfStart(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*fleettest.Supervised){
		"restart": func(f *fleettest.Supervised) { f.CLI("restart") },
		"crash":   (*fleettest.Supervised).KillTemporal,
		"run": func(f *fleettest.Supervised) {
			f.Stop()
			f.RunWithoutPages("--", filepath.Join(f.Bin, "egressfleet"), "gc", "status")
			f.Start()
		},
		"restore": func(f *fleettest.Supervised) {
			backup := filepath.Join(f.T.TempDir(), "fleet.tar.gz")
			f.CLI("backup", backup)
			f.CLI("restart")
			f.Stop()
			f.CLI("restore", backup)
			f.Start()
		},
		"no recorded version": func(f *fleettest.Supervised) {
			f.Stop()
			require.NoError(f.T, os.Remove(f.Path(versionFile)))
			f.Start()
		},
		"killed trial": func(f *fleettest.Supervised) {
			f.Stop()
			installNewerTemporal(f, "kill -9 $PPID; exit")
			_, err := f.TryRun("egressfleet", "up")
			require.Error(f.T, err)
			require.DirExists(f.T, f.Path(trialDir))
			installNewerTemporal(f, "")
			f.Start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFleetOf(t, fleettest.Programs())
			instances := f.Instances()
			installNewerTemporal(f, "")
			start(f)
			requireTemporalWorks(f)
			require.Equal(t, instances, f.Instances())
			require.NoDirExists(t, f.Path(trialDir))
			requireDownDeletesInstances(f)
		})
	}
}

func TestUpgrade_TemporalRecordedByReleaseIsRepaired(t *testing.T) {
	t.Parallel()
	for name, install := range map[string]func(*fleettest.Supervised){
		"newer": func(f *fleettest.Supervised) { installNewerTemporal(f, "") },
		"older": func(f *fleettest.Supervised) { f.Install(fleettest.TemporalProgram, "") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := startFleetOf(t, releasesSince(t, lastWithoutMigration)[0].build(t))
			requireReplays(f.Env)
			f.Stop()
			recorded := f.Read(versionFile)
			installNewerTemporal(f, "")
			f.Up = fleettest.Start(t, f.Command("egressfleet", "up"))
			f.Up.WaitUntil(func() bool { return f.Read(versionFile) != recorded })
			f.CLIFails("gc", "status")
			_ = f.Up.Stop(os.Interrupt) // it may not have become ready

			f.InstallRelease(fleettest.Programs())
			install(f)
			f.Start()
			requireTemporalWorks(f)
			requireDownDeletesInstances(f)
		})
	}
}

// Up to that release, a user's own Temporal could be the fleet's server.
func TestUpgrade_FolderOfTheUsersNewerTemporalOpensOnOurs(t *testing.T) {
	t.Parallel()
	programs := releasesSince(t, lastWithOpenTemporal)[0].build(t)
	target := testsite.Hello(t).Secure.Listener.Addr().String()
	folder := fleettest.NewFolderOf(t, programs, "--provider", "local", "--health-target", target)
	f := &fleettest.Supervised{Folder: folder}
	f.InstallRelease(programs)
	installNewerTemporal(f, "")
	f.Start()
	f.CLI("scale", "default", "--replicas", "3", "--wait")
	f.Stop()
	instances := f.Instances()
	newerVersion := f.Read(versionFile)

	f.InstallRelease(fleettest.Programs())
	f.Start()
	require.NotEqual(t, newerVersion, f.Read(versionFile))
	requireTemporalWorks(f)
	require.Equal(t, instances, f.Instances())
	require.Contains(t, f.CLI("timeline", "pool", "default"), "from 2 to 3")
	f.CLI("scale", "default", "--replicas", "4", "--wait")
	requireDownDeletesInstances(f)
}

func TestUpgrade_RestartSaysThatAnOldUpLeavesTemporalOpen(t *testing.T) {
	t.Parallel()
	const warning = "still admits every user"
	f := startFleetOf(t, releasesSince(t, lastWithOpenTemporal)[0].build(t))
	f.InstallRelease(fleettest.Programs())
	require.Contains(t, f.CLI("restart"), warning)
	requireTemporalWorks(f)

	f.Stop()
	f.Start()
	require.NotContains(t, f.CLI("restart"), warning)
	requireDownDeletesInstances(f)
}

func TestUpgrade_TemporalIsNotGivenToAnUpThatCannotMigrate(t *testing.T) {
	t.Parallel()
	f := startFleetOf(t, releasesSince(t, lastWithoutMigration)[0].build(t))
	requireReplays(f.Env)
	f.InstallRelease(fleettest.Programs())
	installNewerTemporal(f, "")
	require.Contains(t, f.CLIFails("restart"), "stop it and start it again")
	requireTemporalWorks(f)
	requireDownDeletesInstances(f)
}

func TestUpgrade_TemporalThatFailsItsTrialIsRefused(t *testing.T) {
	t.Parallel()
	f := startFleetOf(t, fleettest.Programs())
	installNewerTemporal(f, `set -- "$@" --dynamic-config-value frontend.enableSchedules=false`)
	require.Contains(t, f.CLIFails("restart"), "reading the list of schedules")
	requireTemporalWorks(f)
	f.Stop()

	database := f.Read("state/temporal.db")
	recorded := f.Read(versionFile)
	installNewerTemporal(f, "exit 1")
	require.Contains(t, f.CLIFails("up"), "that last worked, with Temporal server 1.")
	unchanged := database == f.Read("state/temporal.db") // Equal would print both
	require.True(t, unchanged)
	require.Equal(t, recorded, f.Read(versionFile))

	f.Install(fleettest.TemporalProgram, "")
	f.Start()
	requireTemporalWorks(f)

	// The other way forward is a new database.
	installNewerTemporal(f, "exit 1")
	requireDownDeletesInstances(f)
	f.Start()
	requireTemporalWorks(f)
	requireDownDeletesInstances(f)
}

func startFleetOf(t *testing.T, programs string) *fleettest.Supervised {
	t.Helper()
	target := testsite.Hello(t).Secure.Listener.Addr().String()
	folder := fleettest.NewFolderOf(t, programs, "--provider", "local", "--health-target", target)
	f := &fleettest.Supervised{Folder: folder}
	f.InstallRelease(programs)
	f.Start()
	requireTemporalWorks(f)
	return f
}

// installNewerTemporal overwrites Temporal with a script that stands for that of a later release of ours. It turns our
// command into Temporal's own. Before a server starts on a copy of the database, the shell runs onCopy.
func installNewerTemporal(f *fleettest.Supervised, onCopy string) {
	f.T.Helper()
	newer, err := exec.LookPath(newerTemporal)
	require.NoError(f.T, err, "`.ci/full upgrade` installs it")
	script := fmt.Sprintf(`#!/bin/sh
		export TEMPORAL_VERSION_CHECK_DISABLED=1
		case $1 in
		--version) '%[1]s' --version | sed 's/ (Server/+egressfleet&/'; exit ;;
		fleet-server)
			flags=$(echo "$*" | sed -E 's/fleet-server|--durable|--ui-port [0-9]+//g')
			set -- server start-dev --headless --ip 127.0.0.1 --sqlite-pragma journal_mode=WAL $flags ;;
		server) ;;
		*) exec '%[1]s' "$@" ;;
		esac
		if [ -e '%[2]s/temporal.db' ]; then :
			%[3]s
		fi
		exec '%[1]s' "$@" %[4]s`, newer, f.Path(trialDir), onCopy, newerDefaults)
	path := filepath.Join(f.Bin, fleettest.TemporalProgram)
	require.NoError(f.T, program.WriteExecutable(path+".new", script))
	require.NoError(f.T, os.Rename(path+".new", path))
}

// requireTemporalWorks reads a schedule and lists the proxies.
func requireTemporalWorks(f *fleettest.Supervised) {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		out, err := f.TryRun("egressfleet", "gc", "status")
		require.NoError(c, err, out)
	}, fleettest.Timeout, fleettest.Tick)
	require.Contains(f.T, f.CLI("get"), "Running")
}

func requireDownDeletesInstances(f *fleettest.Supervised) {
	f.T.Helper()
	f.Stop()
	f.CLI("down")
	require.Empty(f.T, f.Instances())
}
