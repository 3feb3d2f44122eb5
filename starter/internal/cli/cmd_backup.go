package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/starter/internal/backup"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const backupHelp = `Write the fleet folder, with a consistent copy of its database, to FILE as a .tar.gz archive. The
fleet may be running. FILE holds the folder's credentials, so only your user can read it.

The backup has every file in the folder except other backups, the logs, local instances, and the
gateway's state other than the usage of budgets. It lacks the files outside the folder that the
settings name. If the folder is a home directory, as for the packaged service, it also lacks the
hidden files there, such as .aws. A FILE inside the folder is added to its .gitignore.

An earlier backup at FILE is replaced only once the new one is complete. One with a database is
never replaced while the folder's own is missing or new.`

const restoreHelp = `Put the database of a backup into a fleet folder that is not running, or into an empty directory,
and add the files that are missing there. Files that exist are kept, and so is the replaced
database, in state/replaced. Nothing changes unless the backup is intact and of this installation.
Run as root, it writes as the folder's owner.

The next "egressfleet up" ends with one set of instances. It takes back those that are newer than
the backup, deletes any that it cannot take back, and applies what has changed in pool.yaml.`

func (a *app) backupCommand() *cobra.Command {
	return &cobra.Command{
		Use: "backup FILE [DIR]", Short: "Write a fleet folder and its database to one file", Long: backupHelp,
		Args: between(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "-" {
				return usagef("%s: a backup cannot go to standard output; name a file", cmd.CommandPath())
			}
			path, err := filepath.Abs(args[0])
			if err != nil {
				return err
			}
			if err := a.enterFolder(cmd, folderArg(args[1:])); err != nil {
				return err
			}

			summary, err := backup.Write(cmd.Context(), path, a.Types)
			if err != nil {
				return fmt.Errorf("backup: %w", err)
			}

			for _, link := range summary.Outside {
				a.warn("%s is a link that leaves the folder; back up its target yourself", link)
			}
			if len(summary.OfHome) > 0 {
				a.warn("left out, because the folder is a home directory: %s", strings.Join(summary.OfHome, ", "))
			}
			if summary.IgnoreFile != "" {
				a.warn("added %s to %s", args[0], summary.IgnoreFile)
			}

			content := fmt.Sprintf("the database and %d files", summary.Files)
			if !summary.HasDatabase {
				content = fmt.Sprintf("%d files, and no database, because the folder has none", summary.Files)
			}
			_, err = fmt.Fprintf(a.Out, "wrote %s: %s\nIt holds credentials; keep it private, and on another machine.\n",
				args[0], content)
			return err
		},
	}
}

func (a *app) restoreCommand() *cobra.Command {
	return &cobra.Command{
		Use: "restore FILE [DIR]", Short: "Restore a fleet folder from a backup", Long: restoreHelp,
		Args: between(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := filepath.Abs(args[0])
			if err != nil {
				return err
			}
			if _, err := os.Stat(path); err != nil {
				return usagef("%s: %w", cmd.CommandPath(), err)
			}
			dir := folderArg(args[1:])
			if err := os.MkdirAll(dir, statedir.DirMode); err != nil {
				return err
			}
			if err := os.Chdir(dir); err != nil {
				return err
			}
			result, err := backup.Restore(cmd.Context(), path, a.Types)
			if err != nil {
				return fmt.Errorf("restore: %w", err)
			}
			_, err = io.WriteString(a.Out, restoreText(result, dir))
			return err
		},
	}
}

func restoreText(r backup.Result, dir string) string {
	made := r.Made.UTC().Format(time.DateTime) + " UTC"
	text := "restored the database of " + made + "\n"
	if !r.HasDatabase {
		text = "the backup of " + made + " has no database, so none was restored\n"
	}
	if r.Replaced {
		text += "the previous one is in " + filepath.Join(folder.StateDir, statedir.ReplacedDir) + "\n"
	}

	if len(r.Added) > 0 {
		text += "added " + explain.Plural(len(r.Added), "missing file") +
			"; if you have revoked a token or lowered a limit since the backup, do that again\n"
	}
	if r.LacksProviders {
		text += "if you have added a provider since, add it to " + folder.ProvidersFile +
			" again; otherwise its instances stay unseen, and billed\n"
	}
	if r.LacksUsage {
		text += "the budgets do not count the traffic since the backup; lower them by that much until they reset\n"
	}
	if len(r.Kept) > 0 {
		text += "kept these files, which have changed since; \"tar -xzf FILE NAME\" brings back the backup's version:\n" +
			"  " + strings.Join(r.Kept, "\n  ") + "\n"
	}

	if r.HasDatabase {
		up := shellquote.Advice("up")
		if dir != "." {
			up = shellquote.Advice("up", shellquote.Path(dir))
		}
		text += "Make sure that no other copy of this folder is running, and run " + up + ". " +
			"It takes back the newer instances.\n"
	}
	return text
}
