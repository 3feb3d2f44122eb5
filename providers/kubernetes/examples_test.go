package kubernetes_test

import (
	"io/fs"
	"net/netip"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/egressfleet/egressfleet/providers/kubernetes"
)

// examples returns the docs, the chart and the templates of "egressfleet init" by path.
func examples(t *testing.T) map[string]string {
	t.Helper()
	repo, texts := os.DirFS("../.."), map[string]string{}
	for _, root := range []string{"README.md", "docs", "deploy", "starter/internal/folder/templates"} {
		require.NoError(t, fs.WalkDir(repo, root, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || !slices.Contains([]string{".md", ".yaml", ".tmpl"}, path.Ext(name)) {
				return err
			}
			text, err := fs.ReadFile(repo, name)
			texts[name] = string(text)
			return err
		}))
	}
	return texts
}

// submatches returns the first group of every match.
func submatches(pattern, text string) (found []string) {
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return found
}

func TestExamples_SuggestHealthTargetsThatSquidAllows(t *testing.T) {
	t.Parallel()
	allowed := strings.Fields(submatches(`acl web_ports port (.*)`, kubernetes.SquidConf(offlineProvider(t), 3128))[0])
	const target = `(?:\btarget["\x60]?: |health[.-]target[ =]|HEALTH_TARGET(?:=|: ))["'\x60]?[\w.:\[\]-]+:(\d+)`
	checked := 0
	for name, text := range examples(t) {
		for _, port := range submatches(target, text) {
			require.Contains(t, allowed, port, name)
			require.Equal(t, "443", port, "%s: a stock Squid allows tunnels to no other port", name)
			checked++
		}
	}
	require.GreaterOrEqual(t, checked, 4)
}

func TestExamples_DenyClusterAndPrivateRanges(t *testing.T) {
	t.Parallel()
	private := []string{"10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"}
	checked := 0
	for name, text := range examples(t) {
		// Each part is one provider's block and what follows it.
		for _, block := range strings.Split(text, "type: kubernetes\n")[1:] {
			denied := listOf(t, block, "deniedTargets")
			for _, cidr := range slices.Concat(private, listOf(t, block, "clusterRanges")) {
				want := netip.MustParsePrefix(cidr)
				require.True(t, slices.ContainsFunc(denied, func(cidr string) bool {
					p := netip.MustParsePrefix(cidr)
					return p.Contains(want.Addr()) && p.Bits() <= want.Bits()
				}), "%s does not deny %s", name, cidr)
			}
			checked++
		}
	}
	require.GreaterOrEqual(t, checked, 6)
}

// listOf returns the first value of key. It accepts a commented-out block, but not a key that is
// commented out within a block.
func listOf(t *testing.T, block, key string) (list []string) {
	t.Helper()
	if found := submatches(`(?m)^#?[^#\n]*\b`+key+`: (\[.*?\])`, block); len(found) > 0 {
		require.NoError(t, yaml.Unmarshal([]byte(found[0]), &list))
	}
	return list
}
