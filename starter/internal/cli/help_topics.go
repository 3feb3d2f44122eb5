package cli

import (
	"cmp"
	"path"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/docs"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// helpTopic is a page of the manual that an error message or a file of init refers to.
type helpTopic struct {
	parent string // the command under which it is listed; empty for the root
	name   string
	short  string
	file   string // in docs.HelpPages; a # and the title of a section may follow
}

func helpTopics() []helpTopic {
	topics := []helpTopic{
		{"", "clients", "What each HTTP client needs under run", "guides/run.md#Clients"},
		{"", "site-rules", "Rates, pauses and bans for each site", "guides/sites.md"},
		{"", "tls", "TLS between the gateway and the proxies", "guides/tls.md"},
		{"providers", "common", "The providers file, cloud-init and shared settings", "providers/README.md"},
	}
	for _, name := range folder.Types() {
		topics = append(topics, helpTopic{"providers", name, "Set-up and settings of " + name, "providers/" + name + ".md"})
	}
	return append(topics,
		helpTopic{"providers", "aws-policy", "The IAM policy, as JSON", "samples/aws/policy.json"},
		helpTopic{"providers", "digitalocean-scopes", "The scopes of the token", "samples/digitalocean/scopes.txt"},
	)
}

// addHelpTopics adds each topic under its parent, which root must already have.
func (a *app) addHelpTopics(root *cobra.Command) {
	for _, topic := range helpTopics() {
		cmd := &cobra.Command{Use: topic.name, Short: topic.short}
		cmd.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
			width := cmp.Or(a.screen().Width, helpWidth)
			text, err := topic.text(min(width, helpWidth))
			if err != nil {
				cmd.PrintErrln(err)
				return
			}
			cmd.Print(text)
		})
		parent := root
		for _, sub := range root.Commands() {
			if sub.Name() == topic.parent {
				parent = sub
			}
		}
		parent.AddCommand(cmd)
	}
}

// addHelpCommand adds cobra's "help", but makes it fail for a word that names nothing. Otherwise it would print the
// help of the words before that one.
func addHelpCommand(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	for _, cmd := range root.Commands() {
		if cmd.Name() == "help" {
			cmd.Long = "Print the help of a command, or a topic such as site-rules. Without an argument, list both."
			cmd.Args = checkHelpTopic
		}
	}
}

func checkHelpTopic(help *cobra.Command, args []string) error {
	found, rest, _ := help.Root().Find(args) // an error leaves words in rest
	if len(rest) == 0 || !found.HasSubCommands() {
		return nil
	}
	list := strings.Replace(found.CommandPath(), help.Root().Name(), help.CommandPath(), 1)
	return usagef("there is no help topic %q; %q lists the commands and topics", rest[0], list)
}

// command returns the command line that prints the topic.
func (t helpTopic) command() string {
	return "egressfleet help " + strings.TrimSpace(t.parent+" "+t.name)
}

// text returns the topic for a terminal of that width.
func (t helpTopic) text(width int) (string, error) {
	file, section, hasSection := strings.Cut(t.file, "#")
	content, err := docs.HelpPages.ReadFile(file)
	if err != nil {
		return "", err
	}
	page := string(content)
	if path.Ext(file) != ".md" {
		return page, nil
	}
	if hasSection {
		_, page, _ = strings.Cut(page, "\n## "+section+"\n")
		page, _, _ = strings.Cut(page, "\n## ")
		page = "# " + section + "\n" + page
	}
	page = markdownLink.ReplaceAllStringFunc(page, t.linkText)
	return layOutPage(page, width), nil
}

var markdownLink = regexp.MustCompile(`\[([^\]\[]+)\]\(([^)#\s]*)(?:#[^)\s]*)?\)`)

// linkText returns a link's text. A link to another topic also gets its command, and one to the web stays whole.
func (t helpTopic) linkText(link string) string {
	parts := markdownLink.FindStringSubmatch(link)
	text, target := parts[1], parts[2]
	if strings.Contains(target, "://") {
		return link
	}
	for _, other := range helpTopics() {
		if other.file == path.Join(path.Dir(t.file), target) {
			return text + " (`" + other.command() + "`)"
		}
	}
	return text
}
