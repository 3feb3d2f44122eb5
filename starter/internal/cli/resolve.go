package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet"
)

// parseOne reads the arguments of a command that takes one object.
func parseOne(cmd *cobra.Command, bare kind, args []string) (object, error) {
	t, err := parseTarget(syntax{bare: bare}, args, false)
	if err != nil {
		return object{}, usagef("%s: %w", cmd.CommandPath(), err)
	}
	return t.objects[0], nil
}

type namedFunc func(ctx context.Context, f Fleet, name string) error

// runOnTarget returns the body of a command that takes one proxy or one Pool.
func (a *app) runOnTarget(onProxy, onPool namedFunc) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		o, err := parseOne(cmd, kindProxy, args)
		if err != nil {
			return err
		}
		run := onProxy
		if o.kind == kindPool {
			run = onPool
		}
		return a.withFleet(cmd.Context(), func(ctx context.Context, f Fleet) error { return run(ctx, f, o.name) })
	}
}

// resolve parses args, and asks the fleet if their meaning depends on it. shadowed reports that the
// first argument was read as a proxy's name although it is also a kind.
func (a *app) resolve(ctx context.Context, f Fleet, s syntax, args []string) (t target, shadowed bool, err error) {
	if s.ambiguous(args) {
		if shadowed, err = proxyExists(ctx, f, a.namespace, args[0]); err != nil {
			return target{}, false, err
		}
	}
	t, err = parseTarget(s, args, shadowed)
	return t, shadowed, err
}

// resolveChange is resolve for a command that changes several objects. It refuses arguments that
// probably mean something else, before anything is changed.
func (a *app) resolveChange(ctx context.Context, f Fleet, verb string, args []string) (target, error) {
	t, shadowed, err := a.resolve(ctx, f, severalNames(), args)
	switch {
	case err != nil:
		return t, err
	case verb != "delete" && t.has(kindPool):
		name := t.names(kindPool)[0]
		return t, usagef("%s: takes proxies, not pools; %s", verb, poolAlternative(a.namespace, verb, name))
	case !shadowed:
		return t, cmp.Or(a.checkNotMistypedKind(ctx, f, verb, args), a.checkNotPasted(ctx, f, verb, args))
	case slices.Contains(args[1:], args[0]) && kindOf(args[0]) == kindProxy: // both readings agree
		return target{objects: t.objects[1:]}, nil
	default:
		return t, a.checkShadowingProxyIsMeant(ctx, f, verb, args)
	}
}

// checkShadowingProxyIsMeant guards "delete proxy x" while a proxy is named "proxy", and likewise
// for the other kinds. That line has always meant two proxies, but to a user of kubectl it means only x.
//
// If x is no proxy, the line has never succeeded, so it is refused. Otherwise a script may rely
// on it, and gets only a warning; a person is asked before an instance is destroyed.
func (a *app) checkShadowingProxyIsMeant(ctx context.Context, f Fleet, verb string, args []string) error {
	word, prefix := args[0], " proxy/"
	if verb == "delete" { // the only verb that also takes Pools
		prefix = " " + string(kindOf(word)) + "/"
	}
	others := suggest(a.namespace, verb+prefix+strings.Join(args[1:], prefix))
	choices := fmt.Sprintf("run %s or %s", others, suggest(a.namespace, verb+" "+word))

	for _, name := range args[1:] {
		exists, err := proxyExists(ctx, f, a.namespace, name)
		if err != nil {
			return err
		}
		if !exists {
			return usagef("%s: %q is the name of a proxy and %q is not, so nothing was changed; %s", verb, word, name, choices)
		}
	}

	question, destroys := map[string]string{"delete": "Delete", "replace": "Replace"}[verb]
	if !destroys || a.Interactive == nil || !a.Interactive() {
		a.warn("%q is the name of a proxy, so it is included; %s leaves it out", word, others)
		return nil
	}

	confirmed := false
	a.progress.clearAndRun(func() {
		confirmed = a.confirm(ctx, fmt.Sprintf("A proxy is named %q. %s the proxies %[1]q and %[3]q?",
			word, question, strings.Join(args[1:], ", ")))
	})
	if !confirmed {
		return usagef("%s: nothing was changed; %s", verb, choices)
	}
	return nil
}

// checkNotMistypedKind rejects "delete pol x" unless a proxy is named "pol". It would otherwise
// report that name as missing, and go on to delete a proxy x where the Pool x was meant.
func (a *app) checkNotMistypedKind(ctx context.Context, f Fleet, verb string, args []string) error {
	hint := kindHint(args[0])
	if len(args) < 2 || hint == "" || strings.Contains(args[0], "/") || kindOf(args[0]) != "" {
		return nil
	}
	if exists, err := proxyExists(ctx, f, a.namespace, args[0]); exists || err != nil {
		return err
	}
	return usagef("%s: no proxy is named %q, so nothing was changed%s", verb, args[0], hint)
}

// checkNotPasted rejects KIND/NAME if it could also be NAMESPACE/NAME, which is how other commands
// print a proxy in a namespace that is named like a kind.
func (a *app) checkNotPasted(ctx context.Context, f Fleet, verb string, args []string) error {
	for _, arg := range args {
		k, name := cutKind(arg)
		namespace, _, _ := strings.Cut(arg, "/")
		if sameProxy := k == kindProxy && namespace == a.namespace; k == "" || sameProxy {
			continue
		}
		isProxy, err := proxyExists(ctx, f, namespace, name)
		if err != nil {
			return err
		}
		if isProxy {
			return usagef("%s: %q is also a proxy in namespace %q, so nothing was changed; run %s or %s", verb, name, namespace,
				suggest(a.namespace, verb+" "+string(k)+" "+name), suggest(namespace, verb+" "+name))
		}
	}
	return nil
}

func proxyExists(ctx context.Context, f Fleet, namespace, name string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	switch _, err := f.Get(ctx, namespace, name); {
	case errors.Is(err, fleet.ErrNotFound):
		return false, nil
	case err == nil, errors.Is(err, fleet.ErrNoWorker): // started, but without a memo yet
		return true, nil
	default:
		return false, fmt.Errorf("get %s/%s: %w", namespace, name, err)
	}
}

// poolExists returns false if the Pool cannot be read.
func (a *app) poolExists(ctx context.Context, f Fleet, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := f.GetPool(ctx, a.namespace, name)
	return err == nil
}
