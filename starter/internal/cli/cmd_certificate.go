package cli

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/activities/secrets"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

const certificateCreateHelp = `Prepare to move a fleet folder's proxies to TLS, or to replace their certificate.

The command writes a new certificate, and a copy of your cloud-init in which Squid serves only TLS
with it. It changes no existing file, and prints the lines to change in pool.yaml. Applying those
replaces the proxies, and each keeps working with its old certificate until its turn.

If it does not recognise Squid's port in your cloud-init, it prints the steps to do by hand.`

func (a *app) certificateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "certificate", Short: "Manage the TLS certificate of a fleet folder's proxies", Args: onlySubcommands,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(&cobra.Command{
		Use: "create [DIR]", Short: "Write a new certificate and a cloud-init that serves it",
		Long: certificateCreateHelp, Args: between(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := a.enter(cmd, folderArg(args))
			if err != nil {
				return err
			}
			created, err := a.createCertificates()
			if err != nil {
				return fmt.Errorf("certificate create: %w", err)
			}
			return a.print(certificateText(dir, created))
		},
	})
	return cmd
}

// createCertificates reads the folder in the working directory as "up" does, which takes secrets
// from the environment, but not their directory.
func (a *app) createCertificates() ([]folder.NewCertificate, error) {
	cfg, err := settings.LoadFolder(os.Environ())
	if err != nil {
		return nil, err
	}
	file, err := os.Open(folder.PoolFile)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	objects, err := manifest.Decode(folder.PoolFile, file, a.namespace)
	if err != nil {
		return nil, err
	}
	return folder.CreateCertificates(&secrets.Store{Dir: cfg.SecretsDir, Getenv: os.Getenv}, objects)
}

func certificateText(dir string, created []folder.NewCertificate) string {
	var b strings.Builder
	b.WriteString("Created:\n")
	for _, c := range created {
		for _, f := range c.Files {
			fmt.Fprintf(&b, "  %-28s %s\n", f.Path, f.Purpose)
		}
	}
	for _, c := range created {
		for _, object := range c.Objects {
			verb, indent := "change tls and cloudInit", "  "
			if folder.SpecOf(object).TLS == nil {
				verb = "add tls and change cloudInit"
			}
			if object.Pool != nil {
				indent = "      " // of spec.template.spec
			}
			fmt.Fprintf(&b, "\nIn %s, %s of %s:\n", folder.PoolFile, verb, object.Name())
			fmt.Fprintf(&b, "%[1]stls: %[2]s\n%[1]scloudInit:\n%[1]s  secretRef: %[3]s\n",
				indent, refYAML(c.Certificate), refYAML(c.CloudInit))
		}
	}
	b.WriteString("\nThen replace the proxies, and keep the old files until that has finished:\n")
	if dir != "." {
		b.WriteString("  " + shellquote.ChangeDir(dir) + "\n")
	}
	return b.String() + "  egressfleet apply -f " + folder.PoolFile + " --wait\n"
}

// refYAML returns a reference in YAML's flow style.
func refYAML(ref v1.SecretRef) string {
	text := "{name: " + yamlWord(ref.Name) + ", key: " + yamlWord(ref.Key)
	if ref.Namespace != "" {
		text += ", namespace: " + yamlWord(ref.Namespace)
	}
	return text + "}"
}

// yamlWord quotes a name that YAML would read as a number or a Boolean.
func yamlWord(name string) string {
	text, _ := dumpYAML(name) // a string cannot fail
	return strings.TrimSpace(string(text))
}
