//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

// checkPrerequisites returns an error that explains how to get the first missing requirement.
func checkPrerequisites() error {
	if os.Getuid() != 0 {
		return errors.New("namespaces and mounts need root")
	}
	if len(postgresBinaries()) == 0 {
		return errors.New("PostgreSQL is not installed; on Debian: apt-get install -y --no-install-recommends postgresql")
	}
	for _, name := range []string{"ip", "unshare"} {
		if _, err := exec.LookPath(name); err != nil {
			return fmt.Errorf("%w; on Debian: apt-get install -y --no-install-recommends iproute2 util-linux", err)
		}
	}
	root, err := devserver.Root()
	if err != nil {
		return err
	}
	for _, name := range []string{
		"temporal", "temporal-server", "temporal-sql-tool", "egressfleet-worker", "egressfleet",
	} {
		if _, err := os.Stat(filepath.Join(root, "bin", name)); err != nil {
			return fmt.Errorf("%w; `make e2e-cluster` builds it", err)
		}
	}
	return nil
}
