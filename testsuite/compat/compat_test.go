package compat

import (
	"os"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

func TestCompat_ChartValues(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../deploy/helm/egressfleet/values.yaml")
	require.NoError(t, err)
	var doc yaml.Node
	require.NoError(t, yaml.Unmarshal(text, &doc))
	CheckNames(t, "chart-values", yamlKeys("", doc.Content[0]))
}

func yamlKeys(prefix string, n *yaml.Node) (keys []string) {
	if n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i < len(n.Content); i += 2 {
		key := prefix + n.Content[i].Value
		keys = append(append(keys, key), yamlKeys(key+".", n.Content[i+1])...)
	}
	return keys
}

func TestCommandNames_DetectsOnlyRemovals(t *testing.T) {
	t.Parallel()
	names := func(sub *cobra.Command, shorthand string) []string {
		root := &cobra.Command{Use: "cli"}
		sub.Flags().StringP("output", shorthand, "", "")
		root.AddCommand(sub)
		return CommandNames(root)
	}
	released := names(&cobra.Command{Use: "get"}, "o")
	require.Empty(t, missing(released, names(&cobra.Command{Use: "list", Aliases: []string{"get"}}, "o")))
	require.Equal(t, []string{"cli get -o VALUE"}, missing(released, names(&cobra.Command{Use: "get"}, "")))
	require.Contains(t, missing(released, names(&cobra.Command{Use: "list"}, "o")), "cli get")
}
