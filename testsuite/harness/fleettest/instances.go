package fleettest

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// Instances returns the PIDs of the local provider's instances by instance name. It finds them
// by the subdirectory of e.InstanceDir on their command line, independently of the provider.
func (e *Env) Instances() map[string][]int {
	e.T.Helper()
	pids, err := program.FindByDir(e.InstanceDir)
	require.NoError(e.T, err)
	return pids
}

// killInstances is needed because local instances outlive their worker.
func (e *Env) killInstances() {
	if !strings.HasPrefix(e.InstanceDir, e.Dir+"/") {
		e.T.Fatalf("InstanceDir %q must be inside Dir, or cleanup could kill unrelated processes", e.InstanceDir)
	}
	for _, pids := range e.Instances() {
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

// InstanceFiles returns the files that the local provider keeps for its instances.
func (e *Env) InstanceFiles() (files []string) {
	_ = filepath.WalkDir(e.InstanceDir, func(path string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, path)
		}
		return nil
	})
	return files
}
