//go:build linux

package kubelab

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCreateCgroups_SupportsV1AndV2(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ file, text, wantFile, wantText string }{
		"v1 copies the CPUs": {"cpuset.cpus", "0-1\n", "group/cpuset.cpus", "0-1\n"},
		"v2 delegates controllers": {
			"cgroup.controllers", "cpuset cpu io memory rdma pids\n", "cgroup.subtree_control", "+cpuset +cpu +io +memory +pids",
		},
		"hybrid has no controllers": {"cgroup.controllers", "\n", "cgroup.subtree_control", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(root, tc.file), []byte(tc.text), 0o600))
			require.NoError(t, errors.Join(createCgroups([]string{filepath.Join(root, "group")})...))
			text, _ := os.ReadFile(filepath.Join(root, tc.wantFile)) // a missing file counts as empty
			require.Equal(t, tc.wantText, string(text))
			require.DirExists(t, filepath.Join(root, "group"))
		})
	}
}
