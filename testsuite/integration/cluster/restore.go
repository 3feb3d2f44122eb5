//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

const (
	// groupSize is the number of proxies in each group that diverges from the backup. The
	// orphans of two groups just fit within GC's deletion cap.
	groupSize = 10
	// runbookTimeout limits one block of documented commands.
	runbookTimeout = 3 * time.Minute

	productionPage, lostDatabasePage = "docs/operations/production.md", "docs/runbooks/lost-database.md"
	backupSection, restoreSection    = "Backups", "A backup was restored"
)

// Indexes of the sh blocks in restoreSection.
const (
	blockRestore = iota
	blockPauseGC
	blockAdopt
	blockResumeGC
)

func (s *suite) group(n int) []*proxyClient { return s.clients[n*groupSize : (n+1)*groupSize] }

// These groups are named after the change made to their proxies after the backup.
func (s *suite) created() []*proxyClient   { return s.group(0) }
func (s *suite) deleted() []*proxyClient   { return s.group(1) }
func (s *suite) changed() []*proxyClient   { return s.group(2) }
func (s *suite) recreated() []*proxyClient { return s.group(3) }
func (s *suite) untouched() []*proxyClient { return s.clients[4*groupSize:] }

// restoreBackup restores an outdated backup with the documented commands, then brings the fleet
// back to the expected state.
func (s *suite) restoreBackup(ctx context.Context) error {
	if err := s.backUpAndDiverge(ctx); err != nil {
		return err
	}
	before, err := s.listProxies(ctx, 0)
	if err != nil {
		return err
	}
	historyLen := len(s.cloud.History())
	if err := s.restartFromBackup(ctx); err != nil {
		return err
	}
	after, err := s.adoptOrphans(ctx)
	if err != nil {
		return err
	}
	s.Restored = countUnchanged(proxiesOf(before, s.created()), proxiesOf(after, s.created()))
	safe := proxiesOf(before, slices.Concat(s.created(), s.untouched()))
	if unchanged := countUnchanged(safe, after); unchanged != len(safe) {
		s.Mismatches = append(s.Mismatches,
			fmt.Sprintf("after the restore, only %d of %d proxies are unchanged", unchanged, len(safe)))
	}
	for _, h := range s.cloud.History()[historyLen:] {
		if slices.ContainsFunc(safe, func(p v1.Proxy) bool { return strings.HasSuffix(p.Status.ProviderID, "/"+h.Name) }) {
			s.Touched = append(s.Touched, describeEvent(h))
		}
	}
	return s.catchUp(ctx)
}

// backUpAndDiverge backs up the running fleet, then creates, deletes and changes proxies.
func (s *suite) backUpAndDiverge(ctx context.Context) error {
	if err := os.Symlink(filepath.Join(s.root, "bin"), filepath.Join(s.dir, "bin")); err != nil {
		return err
	}
	if err := forEach(ctx, s.created(), (*proxyClient).remove); err != nil {
		return err
	}
	if err := s.settle(ctx, "before the backup"); err != nil {
		return err
	}
	if err := s.runDocBlock(ctx, productionPage, backupSection, 0); err != nil {
		return err
	}
	s.logf("backed up Temporal's databases")
	for _, step := range []struct {
		clients []*proxyClient
		do      clientAction
	}{
		{s.created(), (*proxyClient).create},
		{s.deleted(), (*proxyClient).remove},
		{s.changed(), (*proxyClient).change},
		{s.recreated(), (*proxyClient).remove},
		{s.recreated(), (*proxyClient).create},
	} {
		if err := forEach(ctx, step.clients, step.do); err != nil {
			return err
		}
	}
	return s.settle(ctx, "after the backup")
}

// restartFromBackup stops the fleet and Temporal, restores the backup and restarts them.
func (s *suite) restartFromBackup(ctx context.Context) error {
	if err := s.stopFleet(ctx); err != nil {
		return err
	}
	if err := s.killServers(); err != nil {
		return err
	}
	if err := s.runDocBlock(ctx, lostDatabasePage, restoreSection, blockRestore); err != nil {
		return err
	}
	if err := s.startServers(ctx); err != nil {
		return err
	}
	if err := s.runDocBlock(ctx, lostDatabasePage, restoreSection, blockPauseGC); err != nil {
		return err
	}
	if err := s.startFleet(ctx); err != nil {
		return err
	}
	s.logf("restarted from the backup")
	return nil
}

// adoptOrphans adopts the instances that are newer than the backup and waits until all proxies
// run. Each recreated name then has two instances: an orphan, and a new one for the restored
// proxy.
func (s *suite) adoptOrphans(ctx context.Context) (after []v1.Proxy, err error) {
	orphans, _, err := s.runGC(ctx, gc.Input{Plan: true})
	if err != nil {
		return nil, err
	}
	s.logf("GC would delete %d instances if it were not paused", orphans)
	// Recreated proxies may not have published their UID yet, so GC may be uncertain about them.
	if orphans < len(s.created()) {
		s.Gaps = append(s.Gaps, fmt.Sprintf("only %d instances looked orphaned after the restore", orphans))
	}
	if err := s.runDocBlock(ctx, lostDatabasePage, restoreSection, blockAdopt); err != nil {
		return nil, err
	}
	err = waitFor(ctx, settleTimeout, "all restored and adopted proxies run", func(ctx context.Context) error {
		if after, err = s.listProxies(ctx, 0); err != nil {
			return err
		}
		for _, p := range after {
			if p.Status.Phase != v1.PhaseRunning {
				return fmt.Errorf("%s is %s %v", p.Metadata.Name, p.Status.Phase, p.Status.Conditions)
			}
		}
		if len(after) != proxies {
			return fmt.Errorf("%d of %d proxies exist", len(after), proxies)
		}
		return nil
	})
	return after, err
}

// catchUp repeats the deletes, reapplies all specs, resumes GC and recreates the deleted
// proxies.
func (s *suite) catchUp(ctx context.Context) error {
	if err := forEach(ctx, s.deleted(), (*proxyClient).remove); err != nil {
		return err
	}
	rest := slices.Concat(s.created(), s.changed(), s.recreated(), s.untouched())
	if err := forEach(ctx, rest, (*proxyClient).reapply); err != nil {
		return err
	}
	if err := s.runDocBlock(ctx, lostDatabasePage, restoreSection, blockResumeGC); err != nil {
		return err
	}
	_, deleted, err := s.runGC(ctx, gc.Input{})
	if err != nil {
		return err
	}
	if deleted != len(s.recreated()) {
		s.Gaps = append(s.Gaps, fmt.Sprintf("GC deleted %d of %d orphans", deleted, len(s.recreated())))
	}
	if err := s.settle(ctx, "after the backup was restored and all specs were applied again"); err != nil {
		return err
	}
	if err := forEach(ctx, s.deleted(), (*proxyClient).create); err != nil {
		return err
	}
	return s.settle(ctx, "after recreating the deleted proxies")
}

// runGC runs GC over instances of any age.
func (s *suite) runGC(ctx context.Context, in gc.Input) (orphans, deleted int, err error) {
	var r gc.Result
	in.MinAge = anyAge
	if err := s.fleet.RunSweep(ctx, schedules.OrphanGC(), in, &r); err != nil {
		return 0, 0, fmt.Errorf("orphan collection: %w", err)
	}
	for _, sweep := range r.Sweeps {
		if sweep.Fault != nil {
			return 0, 0, fmt.Errorf("orphan collection of %s: %s", sweep.Provider, sweep.Fault.Text)
		}
		orphans += sweep.Orphans
		deleted += sweep.Deleted
	}
	return orphans, deleted, nil
}

// proxiesOf returns the proxies that belong to clients.
func proxiesOf(all []v1.Proxy, clients []*proxyClient) (found []v1.Proxy) {
	for _, p := range all {
		if slices.ContainsFunc(clients, func(c *proxyClient) bool { return c.expectation.Name == p.Metadata.Name }) {
			found = append(found, p)
		}
	}
	return found
}

// runDocBlock runs the n-th sh block in a section of a manual page.
func (s *suite) runDocBlock(ctx context.Context, page, section string, n int) error {
	text, err := os.ReadFile(filepath.Join(s.root, page)) //nolint:gosec // a repository file
	if err != nil {
		return err
	}
	script, err := shellBlock(string(text), section, n)
	if err != nil {
		return fmt.Errorf("%s: %w", page, err)
	}
	ctx, cancel := context.WithTimeout(ctx, runbookTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script) //nolint:gosec // commands from the manual
	cmd.Dir = s.dir
	path := filepath.Join(s.dir, "bin") + ":" + s.database.bin + ":" + os.Getenv("PATH")
	cmd.Env = []string{
		"PATH=" + path, "HOME=" + s.dir,
		"PGHOST=" + databaseHost, "PGPORT=" + databasePort, "PGUSER=" + databaseUser,
		fmt.Sprintf("TEMPORAL_ADDRESS=%s:%d", frontends, frontendPort), "TEMPORAL_NAMESPACE=" + temporalNamespace,
	}
	output, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s, %q: %w\n%s%.3000s", page, section, err, script, output)
	}
	return nil
}

// shellBlock returns the n-th sh block in a section, counting from 0.
func shellBlock(page, section string, n int) (string, error) {
	_, text, found := strings.Cut(page, "\n## "+section+"\n")
	if !found {
		return "", fmt.Errorf("there is no section %q", section)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	for _, block := range manual.Blocks(text) {
		if block.Language != "sh" {
			continue
		}
		if n == 0 {
			return block.Code, nil
		}
		n--
	}
	return "", fmt.Errorf("section %q has too few sh blocks", section)
}
