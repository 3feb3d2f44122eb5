package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

const caCreateHelp = `Write ca.crt and ca.key into DIR, by default the current directory, and print the settings to add.
With this CA, the gateway decrypts the HTTPS of clients that have tls-intercept in their user name,
so that each request can take its own exit.

Whoever has ca.key can pose as any site to a client that trusts ca.crt; --domain limits which sites.
The CA is valid for five years. The command never overwrites a file. In a fleet folder, it adds
ca.key to .gitignore.`

func (a *app) caCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "ca", Short: "Manage the CA with which the gateway intercepts TLS", Args: onlySubcommands,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.caCreateCommand())
	return cmd
}

func (a *app) caCreateCommand() *cobra.Command {
	var lists []string
	cmd := &cobra.Command{
		Use: "create [DIR]", Short: "Write a new CA for clients that ask for tls-intercept", Long: caCreateHelp,
		Args:    between(0, 1),
		Example: "  egressfleet ca create\n  egressfleet ca create /etc/egressfleet --domain shop.example",
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := folderArg(args)
			if dir == "" {
				return usagef("%s: DIR is empty; name a directory or omit it", cmd.CommandPath())
			}
			certificate, key, err := ca.Generate(splitLists(lists), time.Now())
			if err != nil {
				return usagef("%s: --domain: %w", cmd.CommandPath(), err)
			}
			written, err := folder.WriteCA(dir, certificate, key)
			if err != nil {
				return fmt.Errorf("ca create: %w", err)
			}
			return a.print(caText(written, len(lists) > 0))
		},
	}
	// StringSlice would drop an empty value, so an unset shell variable would lift the limit.
	cmd.Flags().StringArrayVar(&lists, "domain", nil,
		"limit the CA to this domain and its subdomains; repeatable or comma-separated (default: all sites)")
	_ = cmd.RegisterFlagCompletionFunc("domain", cobra.NoFileCompletions) // fails only for an undefined flag
	return cmd
}

// splitLists returns the items of comma-separated lists, including empty ones.
func splitLists(lists []string) (items []string) {
	for _, list := range lists {
		for item := range strings.SplitSeq(list, ",") {
			items = append(items, strings.TrimSpace(item))
		}
	}
	return items
}

func caText(w folder.WrittenCA, limited bool) string {
	var b strings.Builder
	sites := "any site"
	if limited {
		sites = "the given domains"
	}
	fmt.Fprintf(&b, "Created:\n  %s  for clients to trust\n  %s  keep it secret: it can vouch for %s\n",
		w.Certificate, w.Key, sites)
	if w.IgnoreFile != "" {
		fmt.Fprintf(&b, "Added %s to %s.\n", folder.CAKeyFile, w.IgnoreFile)
	}
	settings, certificate, key := "the worker's settings", w.Certificate, w.Key
	if w.Folder != "" { // relative paths let the folder move
		settings = filepath.Join(w.Folder, folder.SettingsFile)
		certificate, _ = filepath.Rel(w.Folder, certificate) // both are absolute
		key, _ = filepath.Rel(w.Folder, key)
	}
	fmt.Fprintf(&b, "\nAdd this under \"gateway:\" in %s, which a running gateway reloads:\n"+
		"  intercept:\n    certificate: %s\n    key: %s\n", settings, yamlPath(certificate), yamlPath(key))
	fmt.Fprintf(&b, "\nA client opts in with the proxy user name tls-intercept, or pool-NAME,tls-intercept.\n"+
		"Trust the CA in that client only, never system-wide, as with: curl --cacert %s\n", shellquote.Word(w.Certificate))
	return b.String()
}

// yamlPath is yamlWord for text that the YAML encoder could fold at a space.
func yamlPath(path string) string {
	if strings.ContainsAny(path, " \t\r\n") {
		return fmt.Sprintf("%q", path)
	}
	return yamlWord(path)
}
