package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

const identityCreateHelp = `Write a new Ed25519 key as PKCS #8 PEM into FILE, by default identity.key, and print the
settings to add. With this key, the gateway signs the requests to sites whose rule has sign: true,
so that they can recognise the crawler at any address (Web Bot Auth).

A copy of the file can pose as your crawler. The command never overwrites a file. In a fleet folder,
it adds the file to .gitignore.`

const identityDirectoryHelp = `Print the public keys of gateway.identity.keys, with the headers that prove them to be
yours. Serve that response at ` + botauth.DirectoryPath + ` on
gateway.identity.directory. Its signatures expire, so publish a new one in time;
"egressfleet status" reminds you.

The settings are those of the fleet folder DIR, by default the one that you are in. With both --key
and --directory, no folder is needed.`

const defaultDirectoryValidity = 30 * 24 * time.Hour

// The values of --format.
const (
	directoryAsHTTP  = "http"
	directoryAsBody  = "body"
	directoryAsNginx = "nginx"
)

func (a *app) identityCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "identity", Short: "Manage the keys with which the gateway signs requests", Args: onlySubcommands,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.identityCreateCommand(), a.identityDirectoryCommand())
	return cmd
}

func (a *app) identityCreateCommand() *cobra.Command {
	return &cobra.Command{
		Use: "create [FILE]", Short: "Write a new key for signed requests", Long: identityCreateHelp,
		Args:    between(0, 1),
		Example: "  egressfleet identity create\n  egressfleet identity create identity-2.key",
		RunE: func(cmd *cobra.Command, args []string) error {
			path := folderArg(args)
			if path == "" {
				return usagef("%s: FILE is empty; name a file or omit it", cmd.CommandPath())
			}
			key, text, err := botauth.GenerateKey()
			if err != nil {
				return fmt.Errorf("identity create: %w", err)
			}
			written, err := folder.WriteIdentityKey(path, text)
			if err != nil {
				return fmt.Errorf("identity create: %w", err)
			}
			return a.print(identityText(written, key.ID))
		},
	}
}

func identityText(w folder.WrittenKey, keyID string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Created %s. Keep it secret: it speaks for your crawler.\nIts key ID is %s.\n", w.Key, keyID)
	if w.IgnoreFile != "" {
		fmt.Fprintf(&b, "Added %s to %s.\n", filepath.Base(w.Key), w.IgnoreFile)
	}
	where := "the worker's settings"
	key := w.Key
	if w.Folder != "" { // a relative path lets the folder move
		where = filepath.Join(w.Folder, folder.SettingsFile)
		key, _ = filepath.Rel(w.Folder, key) // both are absolute
	}
	fmt.Fprintf(&b, "\nAdd this under \"gateway:\" in %s, with a site of your own as the directory:\n"+
		"  identity:\n    directory: https://bot.example\n    keys:\n      - %s\n", where, yamlPath(key))
	b.WriteString("If there is a key already, add this one after it, and move it first once it is published.\n" +
		"\nThen publish what \"egressfleet identity directory\" prints, and give sites sign: true in gateway.sites.\n")
	return b.String()
}

type directoryOptions struct {
	keys   []string
	origin string
	valid  time.Duration
	format string
}

func (a *app) identityDirectoryCommand() *cobra.Command {
	var o directoryOptions
	formats := []string{directoryAsHTTP, directoryAsBody, directoryAsNginx}
	cmd := &cobra.Command{
		Use: "directory [DIR]", Short: "Print the signed key directory to publish", Long: identityDirectoryHelp,
		Args: between(0, 1),
		Example: "  egressfleet identity directory\n  egressfleet identity directory --format nginx > key-directory.conf\n" +
			"  egressfleet identity directory --key identity.key --directory https://bot.example",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("directory") && o.origin == "" {
				return usagef("%s: --directory is empty; name an HTTPS origin or omit it", cmd.CommandPath())
			}
			if !slices.Contains(formats, o.format) {
				return usagef("%s: --format: %q is unknown; use http, body or nginx", cmd.CommandPath(), o.format)
			}
			if o.valid < time.Second {
				return usagef("%s: --valid: %s is too short; use a time such as 30d", cmd.CommandPath(), o.valid)
			}

			id, err := o.identity(folderArg(args))
			if err != nil {
				return usagef("%s: %w", cmd.CommandPath(), err)
			}
			now := time.Now()
			header, body := id.Directory(now, now.Add(o.valid))
			return a.print(directoryText(o.format, header, body))
		},
	}

	flags := cmd.Flags()
	flags.StringArrayVar(&o.keys, "key", nil, "a key's file, instead of gateway.identity.keys; repeatable")
	flags.StringVar(&o.origin, "directory", "", "the HTTPS origin, instead of gateway.identity.directory")
	durationFlag(flags, &o.valid, "valid", defaultDirectoryValidity, "how long the signatures are valid")
	flags.StringVar(&o.format, "format", directoryAsHTTP,
		"http for the headers and the body, body for the exact file, or nginx for a location block")
	// These fail only for an undefined flag.
	_ = cmd.RegisterFlagCompletionFunc("directory", cobra.NoFileCompletions)
	_ = cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// identity returns what the flags give, and takes the rest from a fleet folder.
func (o directoryOptions) identity(dir string) (id *botauth.Identity, err error) {
	id = new(botauth.Identity)
	if id.Keys, err = config.ReadIdentityKeys(o.keys); err != nil {
		return nil, fmt.Errorf("--key: %w", err)
	}
	if o.origin != "" {
		if id.Origin, err = botauth.ParseOrigin(o.origin); err != nil {
			return nil, fmt.Errorf("--directory: %w", err)
		}
	}
	if len(id.Keys) > 0 && id.Origin != "" {
		return id, nil
	}

	if err := folder.Enter(dir); err != nil {
		return nil, fmt.Errorf("%w; without one, give --key and --directory", err)
	}
	cfg, err := settings.LoadFolder(os.Environ())
	if err != nil {
		return nil, err
	}
	id.Origin = cmp.Or(id.Origin, cfg.Gateway.Identity.Directory)
	if len(id.Keys) == 0 {
		configured, err := cfg.Gateway.Identity.Open()
		if err != nil {
			return nil, err
		}
		id.Keys = configured.Keys
	}
	switch {
	case len(id.Keys) == 0:
		return nil, errors.New(`gateway.identity.keys is not set; run "egressfleet identity create", and add its settings`)
	case id.Origin == "":
		return nil, errors.New("gateway.identity.directory is not set; name a site of your own, such as https://bot.example")
	default:
		return id, nil
	}
}

// directoryText puts no newline after the body, because Content-Digest covers each byte. Neither a value nor the body
// has a character that nginx would interpret between single quotes.
func directoryText(format string, header http.Header, body string) string {
	var b strings.Builder
	names := slices.Sorted(maps.Keys(header))
	switch format {
	case directoryAsHTTP:
		for _, name := range names {
			fmt.Fprintf(&b, "%s: %s\n", name, header.Get(name))
		}
		b.WriteString("\n" + body)
	case directoryAsBody:
		b.WriteString(body)
	case directoryAsNginx:
		fmt.Fprintf(&b, "location = %s {\n    types {}\n    default_type %s;\n    gzip off;\n",
			botauth.DirectoryPath, botauth.DirectoryType)
		for _, name := range names {
			if name != "Content-Type" {
				fmt.Fprintf(&b, "    add_header %s '%s';\n", name, header.Get(name))
			}
		}
		fmt.Fprintf(&b, "    return 200 '%s';\n}\n", body)
	}
	return b.String()
}
