//go:build linux

package kubelab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

// Programs returns the binaries that a cluster needs from tools/build.
func Programs() []string {
	return []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy", "kwok"}
}

// binDir returns the directory that holds Programs, after checking that all exist.
func binDir() (string, error) {
	root, err := devserver.Root()
	if err != nil {
		return "", err
	}
	bin := filepath.Join(root, "bin")
	for _, name := range Programs() {
		if _, err := os.Stat(filepath.Join(bin, name)); err != nil {
			return "", fmt.Errorf("%w: build it with `go run ./tools/build %s`", err, strings.Join(Programs(), " "))
		}
	}
	return bin, nil
}
