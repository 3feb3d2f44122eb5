package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

func TestSlip_GetsTheUsageAndWhatWasMeant(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("crawl", 0o700))
	require.NoError(t, os.WriteFile(filepath.Join("crawl", folder.SettingsFile), nil, 0o600))

	for line, want := range map[string]string{
		"apply pool.yaml": "Usage: egressfleet apply -f FILE [flags]\nDid you mean:\n  egressfleet apply -f pool.yaml\n",

		"apply a b -n x --dry-run": "egressfleet apply -f a -f b --dry-run --namespace=x\n",
		"apply a;b --wait=false":   "egressfleet apply -f 'a;b' --wait=false\n",
		"delete pool.yaml":         "egressfleet delete -f pool.yaml\n",
		"drain gcp":                "egressfleet drain --provider gcp\n",
		"drain --all --yes false":  "See \"egressfleet drain --help\"\n",
		"status crawl":             "cd crawl &&\n  egressfleet status\n",
		"status shop":              "egressfleet explain pool/shop\n",
		"status shop.example":      "egressfleet top shop.example\n",
		"status a b":               "See \"egressfleet status --help\"\n",
		"providers a":              "See \"egressfleet providers --help\"\n",
		"requests shop.example":    "egressfleet requests --site shop.example\n",
		"unban":                    "an argument is missing\nUsage: egressfleet unban SITE",
		"up a b":                   "too many arguments\nUsage: egressfleet up [DIR]",
		"scale shop --replica 5":   "did you mean --replicas?",
		"scale shop -replicas 5":   "did you mean --replicas?",
		"drain --all --namespac a": "--namespac\n",
		"scale shop 5":             "egressfleet scale --replicas 5 shop\n",
		"drain a --all":            "See \"egressfleet drain --help\"\n",
		"--yes down":               "flags go after its name",
		"stop":                     "Ctrl-C",
		"destroy":                  "did you mean \"egressfleet down\"?\n  down: Delete all instances",
		"token list pasted":        "takes no arguments",
		"token create name pasted": "too many arguments",
	} {
		_, errOut, code := runLine(t, nil, line)
		require.Equal(t, exitUsage, code, line)
		require.Contains(t, errOut, want)
		require.NotContains(t, errOut, "pasted", "it may be a token")
	}
}
