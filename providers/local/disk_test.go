package local_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
)

func TestProvider_StartsEmptyAndReady(t *testing.T) {
	t.Parallel()
	l := newFixture(t, func(cfg *local.Config) { cfg.Dir += "/not/there/yet" })
	listed, err := l.ListByTag(t.Context())
	require.NoError(t, err)
	require.Empty(t, listed)
	status := l.check(t.Context())
	require.True(t, status.Ready, status.Message)
	require.Equal(t, "0", status.Details["instances"])
	require.NoDirExists(t, l.dir, "reads must not create the directory")
	l.createRunning("u")
}

// A missing root more likely means an unmounted disk than deleted instances.
func TestMissingRoot_IsTransient(t *testing.T) {
	t.Parallel()
	l := newFixture(t)
	i := l.createRunning("u")
	for name, p := range map[string]providers.Provider{"the same worker": l.Provider, "a restarted worker": l.reopen()} {
		mount := l.unmount(t)
		_, err := p.Get(t.Context(), i.ID)
		require.ErrorIs(t, err, providers.ErrTransient, name)
		require.ErrorContains(t, err, l.root())
		require.ErrorContains(t, err, "mount it")
		require.ErrorIs(t, p.Delete(t.Context(), i.ID), providers.ErrTransient, name)
		mount()
	}
	require.Equal(t, providers.StateRunning, l.get(i.ID).State)
}

func TestMissingRoot_IsNotRecreated(t *testing.T) {
	t.Parallel()
	l := newFixture(t)
	l.createRunning("u")
	mount := l.unmount(t)
	_, err := l.Create(t.Context(), request("u"))
	require.ErrorIs(t, err, providers.ErrTransient)
	_, err = l.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrTransient)
	status := l.check(t.Context())
	require.False(t, status.Ready)
	require.Equal(t, providers.ReasonUnreachable, status.Reason)
	require.NoDirExists(t, l.dir)
	mount()
}

func TestRecreatedRoot_ReportsNotFound(t *testing.T) {
	t.Parallel()
	l := newFixture(t)
	i := l.createRunning("u")
	require.NoError(t, os.RemoveAll(l.root()))
	_, err := l.Get(t.Context(), i.ID)
	require.ErrorIs(t, err, providers.ErrTransient)
	require.NoError(t, os.Mkdir(l.root(), 0o700))
	_, err = l.Get(t.Context(), i.ID)
	require.ErrorIs(t, err, providers.ErrNotFound)
	require.Eventually(t, func() bool { return len(l.processes()) == 0 }, waitTimeout, tick)
}

func TestUnreadableRoot_IsTransient(t *testing.T) {
	t.Parallel()
	l := newFixture(t)
	i := l.createRunning("u")
	backup := l.root() + "-aside"
	require.NoError(t, os.Rename(l.root(), backup))
	require.NoError(t, os.WriteFile(l.root(), nil, 0o600)) // causes ENOTDIR
	_, err := l.Get(t.Context(), i.ID)
	require.ErrorIs(t, err, providers.ErrTransient)
	require.ErrorIs(t, l.Delete(t.Context(), i.ID), providers.ErrTransient)
	_, err = l.ListByTag(t.Context())
	require.ErrorIs(t, err, providers.ErrTransient)
	require.NoError(t, os.Remove(l.root()))
	require.NoError(t, os.Rename(backup, l.root()))
}

func TestInventory_IgnoresUnrelatedFiles(t *testing.T) {
	t.Parallel()
	l := newFixture(t)
	l.createRunning("u")
	stray := filepath.Join(l.root(), "README")
	strayDir := filepath.Join(l.root(), "lost+found")
	require.NoError(t, os.WriteFile(stray, nil, 0o600))
	require.NoError(t, os.Mkdir(strayDir, 0o700))
	inventory := l.inventory()
	require.Len(t, inventory.Instances, 1)
	require.Empty(t, inventory.Omitted)
	require.Empty(t, inventory.Leftovers)
	require.NoError(t, os.Remove(stray))
	require.NoError(t, os.Remove(strayDir))
}

func TestCreate_UsesPrivatePermissions(t *testing.T) {
	t.Parallel()
	l := newFixture(t)
	l.createRunning("u")
	for _, file := range l.files() {
		info, err := os.Stat(file)
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode().Perm(), file)
	}
	for _, dir := range []string{l.root(), l.path(request("u").Name, "")} {
		info, err := os.Stat(dir)
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o700), info.Mode().Perm(), dir)
	}
}

func TestCheck_ReportsCapacity(t *testing.T) {
	t.Parallel()
	cidr := reserveRange() + ".0/29"
	l := newFixture(t, withRange(cidr))
	for n := range 2 {
		l.createRunning(strconv.Itoa(n))
	}
	before := l.files()
	status := l.check(t.Context())
	require.True(t, status.Ready, status.Message)
	require.Equal(t, providers.ReasonReachable, status.Reason)
	require.Equal(t, l.root(), status.Target)
	require.Equal(t, map[string]string{
		"addressRange": cidr, "instances": "2", "freeAddresses": "4", "mode": "one address per instance",
	}, status.Details)
	require.Equal(t, before, l.files(), "Check must not write")
}

func TestCheck_ReportsSingleAddressMode(t *testing.T) {
	t.Parallel()
	status := newFixture(t, withSingleAddress).check(t.Context())
	require.Equal(t, "one address, one instance per port", status.Details["mode"])
	require.NotContains(t, status.Details, "freeAddresses")
}

func TestCheck_ReportsMissingExecutable(t *testing.T) {
	t.Parallel()
	l := newFixture(t, withScript(t, "exit 0"))
	require.NoError(t, os.Remove(l.cfg.Executable))
	status := l.check(t.Context())
	require.False(t, status.Ready)
	require.Equal(t, local.ReasonExecutableMissing, status.Reason)
	require.Contains(t, status.Message, l.cfg.Executable)
}

func TestCheck_HonoursCancellation(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	status := newFixture(t).check(ctx)
	require.False(t, status.Ready)
	require.Equal(t, providers.ReasonTimeout, status.Reason)
}

func TestCreate_AbandonedOnHungDiskStartsNothing(t *testing.T) {
	t.Parallel()
	l := newFixture(t)
	other := l.createRunning("other")
	release := l.stall(t)
	ctx, cancel := context.WithCancel(t.Context())
	created := make(chan error, 1)
	go func() {
		_, err := l.Create(ctx, request("u"))
		created <- err
	}()
	dir := filepath.Join(l.root(), request("u").Name)
	require.Eventually(t, func() bool {
		_, err := os.Stat(dir)
		return err == nil
	}, waitTimeout, tick, "Create did not start")
	cancel()
	require.ErrorIs(t, <-created, providers.ErrTransient)
	release()
	require.Eventually(t, func() bool {
		_, err := os.Stat(dir)
		return os.IsNotExist(err)
	}, waitTimeout, tick, "the abandoned Create did not clean up")
	require.Empty(t, l.processesIn(dir))
	require.Equal(t, providers.StateRunning, l.get(other.ID).State)
}
