package cli

import "github.com/spf13/cobra"

// commandGroup is a section of "egressfleet --help".
type commandGroup struct {
	id, title string
	commands  []*cobra.Command // in the order of use
}

// otherGroup also holds cobra's own help command.
const otherGroup = "other"

// commandGroups returns every command, by task. The everyday ones come first.
func (a *app) commandGroups() []commandGroup {
	return []commandGroup{
		{"everyday", "Everyday commands:", []*cobra.Command{
			a.initCommand(),
			a.doctorCommand(),
			a.runCommand(),
			a.fleetStatusCommand(),
			a.topCommand(),
			a.requestsCommand(),
			a.getCommand(),
			a.explainCommand(),
			a.applyCommand(),
			a.scaleCommand(),
		}},
		{"folder", "Keep a fleet running on this machine:", []*cobra.Command{
			a.upCommand(), a.restartCommand(), a.backupCommand(), a.restoreCommand(), a.downCommand(),
		}},
		{"sites", "When a site refuses requests:", []*cobra.Command{
			a.unpauseCommand(), a.unbanCommand(),
		}},
		{"proxies", "Inspect and change proxies and pools:", []*cobra.Command{
			a.describeCommand(), a.timelineCommand(), a.rotateCommand(), a.replaceCommand(), a.retryCommand(),
			a.holdCommand(), a.resumeCommand(), a.deleteCommand(),
		}},
		{"access", "Tokens, certificates and keys:", []*cobra.Command{
			a.tokenCommand(), a.certificateCommand(), a.caCommand(), a.identityCommand(),
		}},
		{"providers", "Providers:", []*cobra.Command{
			a.providersCommand(), a.drainCommand(), a.adoptCommand(),
		}},
		{"schedules", "Checks that run on a schedule:", []*cobra.Command{
			a.healthCommand(), a.checkCommand(), a.driftCommand(), a.gcCommand(), a.openCommand(),
		}},
		{otherGroup, "Other commands:", []*cobra.Command{
			a.devCommand(), a.completionCommand(), a.versionCommand(),
		}},
	}
}

// Cobra lists commands alphabetically, and only this global turns that off. Setting it in NewCommand would be a data
// race between tests.
func init() { //nolint:gochecknoinits // see above
	cobra.EnableCommandSorting = false
}

func addGroups(root *cobra.Command, groups []commandGroup) {
	for _, group := range groups {
		root.AddGroup(&cobra.Group{ID: group.id, Title: group.title})
		for _, cmd := range group.commands {
			cmd.GroupID = group.id
			root.AddCommand(cmd)
		}
	}
	root.SetHelpCommandGroupID(otherGroup)
}
