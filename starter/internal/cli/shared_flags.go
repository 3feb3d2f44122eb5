package cli

import (
	"cmp"
	"context"
	"net"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/env"
)

// Every command parses the shared flags, because scripts pass them to all, and also before the command's name. But a
// user who passes -n or --temporal-address expects everything else to be left alone. So each command declares what it
// does with them, and one that would reach further than the flag says refuses it.

// A flagRule says what a command does with a shared flag. The zero value ignores the flag.
type flagRule struct {
	used    bool   // the command obeys the flag, and its help lists it
	warning string // why the flag has no effect, if the result could mislead
	refusal string // why the command refuses the flag, and what to do
}

// flagRules are the rules of one command. temporal is for both --temporal-address and --temporal-namespace.
type flagRules struct{ namespace, output, temporal flagRule }

func (r flagRules) of(cmd *cobra.Command, f *pflag.Flag) flagRule {
	switch f.Name {
	case configFlag:
		return r.config(cmd)
	case "namespace":
		return r.namespace
	case "output":
		return r.output
	default:
		return r.temporal
	}
}

// config returns the rule for a worker's settings, which name both Temporal and the API.
func (r flagRules) config(cmd *cobra.Command) flagRule {
	switch {
	case r.temporal.used, cmd.Flags().Lookup("api") != nil:
		return flagRule{used: true}
	case r == flagRules{}: // it touches no fleet
		return flagRule{}
	default:
		return flagRule{refusal: "works on this machine's files, and not through a worker; omit --config"}
	}
}

// flagRulesOf declares the rules of every command. A test requires that none is missing.
func flagRulesOf(cmd *cobra.Command) (_ flagRules, isDeclared bool) {
	var (
		used         = flagRule{used: true}
		ignored      = flagRule{}
		checked      = flagRule{} // the command refuses the flag where it could mean another fleet
		wholeFleet   = flagRule{warning: "it covers every namespace"}
		ownTemporal  = flagRule{warning: "this fleet has its own Temporal"}
		onlyFiles    = flagRule{warning: "it works on this machine's files"}
		noNamespaces = flagRule{refusal: "tokens belong to no namespace; omit -n"}
		deletesAll   = flagRule{
			refusal: `deletes in every namespace; omit -n, or use "egressfleet delete -n NAMESPACE [KIND] NAME…"`,
		}
	)
	refused := func(why string) flagRule { return flagRule{refusal: why} }

	switch commandName(cmd) {
	case "get", "explain", "apply", "scale", "describe", "timeline", "rotate", "replace", "retry", "hold", "resume",
		"delete":
		return flagRules{used, used, used}, true
	case "drain":
		return flagRules{deletesAll, used, used}, true
	case "adopt", "gc run":
		return flagRules{refused("acts on every namespace; omit -n, or narrow it with --provider"), used, used}, true
	case "health pause", "check pause", "drift pause", "gc pause", "open pause",
		"health resume", "check resume", "drift resume", "gc resume", "open resume":
		return flagRules{refused("one schedule serves every namespace; omit -n"), ignored, used}, true
	case "health plan", "check plan", "drift plan", "gc plan",
		"health run", "check run", "drift run", "open run",
		"health status", "check status", "drift status", "gc status", "open status":
		return flagRules{wholeFleet, used, used}, true

	case "status":
		return flagRules{refused("covers every namespace that the token may see; omit -n"), used, used}, true
	case "top":
		return flagRules{refused("traffic is not counted by namespace; omit -n, or use --by token"), used, checked}, true
	case "requests":
		return flagRules{refused("requests are not kept by namespace; omit -n"), used, checked}, true
	case "unpause":
		return flagRules{refused("a pause applies to every namespace; omit -n"), used, checked}, true
	case "unban":
		return flagRules{used, used, checked}, true
	case "providers":
		return flagRules{ignored, used, flagRule{warning: "it calls the API, which --api names"}}, true

	case "down", "dev clean":
		return flagRules{deletesAll, ignored, checked}, true
	case "restart", "backup":
		return flagRules{wholeFleet, ignored, checked}, true
	case "init", "up", "restore", "dev":
		return flagRules{wholeFleet, ignored, ownTemporal}, true
	case "doctor":
		return flagRules{wholeFleet, used, ownTemporal}, true
	case "run":
		return flagRules{refused("--namespace selects no exits; use --user namespace-NAME"), ignored, ownTemporal}, true

	case "token create", "certificate create":
		return flagRules{used, ignored, onlyFiles}, true
	case "token list", "token delete":
		return flagRules{noNamespaces, used, onlyFiles}, true
	case "token hash", "ca create", "identity create", "identity directory", "completion", "version", "help":
		return flagRules{}, true
	default:
		return flagRules{}, cmd.HasAvailableSubCommands() // which only prints its help
	}
}

// commandName returns the path of cmd without the program's name, such as "gc run".
func commandName(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
}

func (a *app) addSharedFlags(root *cobra.Command) {
	flags := root.PersistentFlags()
	flags.StringVarP(&a.namespace, "namespace", "n", "default", "namespace of the proxies and pools")
	flags.StringVarP(&a.output, "output", "o", outputTable, "output format: table, wide, json, yaml or name")
	flags.StringVar(&a.temporal.Address, "temporal-address", "", "host:port of Temporal (TEMPORAL_ADDRESS)")
	flags.StringVar(&a.temporal.Namespace, "temporal-namespace", "", "Temporal namespace (TEMPORAL_NAMESPACE)")
	flags.StringVar(&a.configFile, configFlag, "", "a worker's settings file, for its Temporal, keys and API")

	root.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		if cmd.Name() == cobra.ShellCompRequestCmd {
			completed, _, _ := root.Find(args) // an error leaves the nearest command
			hideUnusedFlags(completed)
		}
		if err := a.checkSharedFlags(cmd); err != nil {
			return err
		}
		return a.useWorkerSettings(cmd)
	}

	printUsage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		hideUnusedFlags(cmd)
		config.PlainBooleans(cmd.Flags())
		return printUsage(cmd)
	})
}

// hideUnusedFlags prepares the shared flags for the help or the completions of cmd.
func hideUnusedFlags(cmd *cobra.Command) {
	rules, _ := flagRulesOf(cmd)
	cmd.Root().PersistentFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = !rules.of(cmd, f).used })
}

// checkSharedFlags applies the rules of cmd to the flags that were passed.
func (a *app) checkSharedFlags(cmd *cobra.Command) error {
	rules, _ := flagRulesOf(cmd)
	var refusal error
	cmd.Root().PersistentFlags().VisitAll(func(f *pflag.Flag) {
		switch rule := rules.of(cmd, f); {
		case !f.Changed:
		case rule.refusal != "":
			refusal = usagef("%s: %s", cmd.CommandPath(), rule.refusal)
		case rule.warning != "":
			a.warn("%s ignores --%s, because %s", commandName(cmd), f.Name, rule.warning)
		}
	})
	return cmp.Or(refusal, checkOutput(cmd, a.output))
}

// checkOwnTemporal is for a command that can act only on the fleet whose Temporal has a given port on this machine.
// It refuses flags that name any other.
func (a *app) checkOwnTemporal(cmd *cobra.Command, port int) error {
	const format = "%s: --%s: %q is not that of the fleet on which this command acts; omit the flag for this fleet"
	if namespace := a.temporal.Namespace; namespace != "" && namespace != "default" {
		return usagef(format, cmd.CommandPath(), "temporal-namespace", namespace)
	}
	if address := a.temporal.Address; address != "" && !isLocalPort(address, port) {
		return usagef(format, cmd.CommandPath(), "temporal-address", address)
	}
	return nil
}

// checkStoppedTemporal is checkOwnTemporal for a fleet that is not running.
func (a *app) checkStoppedTemporal(cmd *cobra.Command, port int) error {
	if err := a.checkOwnTemporal(cmd, port); err != nil {
		return err
	}
	// Most fleets have Temporal's default port, which another fleet may use while this one is stopped.
	if a.temporal.Address != "" && isListening(cmd.Context(), a.temporal.Address) {
		return usagef("%s: --temporal-address: %q is a running server, but this command acts on a stopped fleet; "+
			"omit the flag for that fleet", cmd.CommandPath(), a.temporal.Address)
	}
	return nil
}

func isListening(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return true
}

func isLocalPort(address string, port int) bool {
	number := strconv.Itoa(port)
	return address == net.JoinHostPort(env.Loopback, number) || address == net.JoinHostPort("localhost", number)
}
