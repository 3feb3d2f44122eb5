package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

const defaultDeleteTimeout = 5 * time.Minute

type deleteOptions struct {
	fileOptions
	wait, skipCleanup bool
	timeout           time.Duration
	reason            string
	force             bool
	allowForDrain     bool // add the longest drainTimeout to the timeout
}

const deleteHelp = `Delete proxies and their instances. A proxy remains until its backend confirms that all
its resources are gone, however long that takes. Its instance first gets spec.drainTimeout
to finish open connections; --wait adds that time to the default --timeout.

If the backend no longer exists, --skip-cleanup --reason WHY removes the proxy anyway,
even if its deletion is stuck. The command then waits and lists resources that may remain.

Deleting a pool deletes its members, with the same options. A pool replaces a member that
is deleted by name.

With -f instead of names, delete reads files as apply does and deletes the proxies and pools
that they declare.`

func (a *app) deleteCommand() *cobra.Command {
	var o deleteOptions
	cmd := &cobra.Command{
		Use: "delete [KIND] NAME…", Short: "Delete proxies or pools, and their instances", Long: deleteHelp,
		ValidArgsFunction: a.completeTargets(severalNames(), kindProxy, kindPool),
		Annotations:       printsNames(), SuggestFor: []string{"rm", "remove"},
		Args: func(cmd *cobra.Command, args []string) error { return o.checkArgs(cmd, args) },
		Example: "  egressfleet delete a --wait\n  egressfleet delete pool shop --wait\n  egressfleet delete -f pool.yaml\n" +
			"  egressfleet delete a --skip-cleanup --reason \"the zone is closed\"",
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := o.check(cmd); err != nil {
				return err
			}
			o.allowForDrain = !o.force && !o.skipCleanup && !cmd.Flags().Changed("timeout")

			var entries []manifest.Entry
			if len(o.files) > 0 {
				if entries, err = a.readFiles(o.fileOptions, cmd.Flags().Changed("namespace")); err != nil {
					return err
				}
			}

			return a.changeFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
				if len(args) > 0 {
					t, err := a.resolveChange(ctx, f, "delete", args)
					if err != nil {
						return err
					}
					entries = t.entries(a.namespace)
				}
				return a.delete(ctx, f, entries, o)
			})
		},
	}

	o.addFileFlags(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&o.wait, "wait", false, "wait until the proxies or pools are gone")
	flags.BoolVar(&o.skipCleanup, "skip-cleanup", false, "leave backend resources behind; requires --reason")
	durationFlag(flags, &o.timeout, "timeout", defaultDeleteTimeout, "total time that --wait and --skip-cleanup wait")
	reasonFlag(cmd, &o.reason)
	forceFlag(cmd, &o.force)
	return cmd
}

func (o deleteOptions) checkArgs(cmd *cobra.Command, args []string) error {
	switch {
	case len(o.files) > 0 && len(args) > 0:
		return usagef("%s: -f cannot be combined with names; repeat -f for each file", cmd.CommandPath())
	case len(o.files) > 0:
		return nil
	case len(args) > 0 && isManifestName(args[0]):
		return slip(cmd, "takes names, and files only with -f", withArgsAs(cmd, "-f", args))
	case o.recursive:
		return usagef("%s: -R requires -f", cmd.CommandPath())
	default:
		return atLeast(1)(cmd, args)
	}
}

func (o deleteOptions) check(cmd *cobra.Command) error {
	if o.timeout <= 0 {
		return usagef("%s: --timeout: %q must be positive", cmd.CommandPath(), o.timeout)
	}
	reason := o.reason
	if !cmd.Flags().Changed("reason") { // --skip-cleanup needs an explicit reason
		reason = ""
	}
	if err := (v1.Deletion{Reason: reason, SkipCleanup: o.skipCleanup}).Validate(); err != nil {
		return usagef("%s: --%w", cmd.CommandPath(), err)
	}
	return nil
}

// delete requests every deletion before waiting for any.
func (a *app) delete(ctx context.Context, f Fleet, entries []manifest.Entry, o deleteOptions) error {
	if err := a.checkPrintable(entries); err != nil {
		return err
	}
	deleting, err := a.requestDeletions(ctx, f, entries, o)
	errs := []error{err}
	if !a.isTableOutput() && !o.skipCleanup {
		errs = append(errs, a.printDocuments(deleting))
	}
	if !o.wait && !o.skipCleanup {
		return errors.Join(errs...)
	}
	proxies, pools := manifest.Split(deleting)
	if o.allowForDrain {
		o.timeout += max(longestDrain(proxies), longestMemberDrain(pools))
	}
	deadline, cancel := context.WithTimeout(ctx, o.timeout)
	defer cancel()
	if o.skipCleanup {
		errs = append(errs, a.waitSkipCleanup(ctx, deadline, f, deleting, o.timeout))
	} else {
		errs = append(errs, a.waitGone(ctx, deadline, f, proxies, o.timeout))
	}
	return errors.Join(append(errs, a.waitPoolsGone(ctx, deadline, f, pools, o))...)
}

// requestDeletions returns the entries whose deletion was accepted, and the errors for the rest.
func (a *app) requestDeletions(
	ctx context.Context, f Fleet, entries []manifest.Entry, o deleteOptions,
) (deleting []manifest.Entry, _ error) {
	defer func(namespace string) { a.namespace = namespace }(a.namespace)
	var errs []error
	for _, e := range entries {
		a.namespace = e.Metadata().Namespace // for the hints in errors
		got, err := deleteOne(ctx, f, e, o)
		switch {
		case err != nil && e.Pool != nil:
			errs = append(errs, a.poolError(ctx, f, "delete", e.Metadata().Name, err))
		case err != nil:
			errs = append(errs, a.proxyError(ctx, f, "delete", e.Metadata().Name, err))
		default:
			deleting = append(deleting, got)
			if !o.wait && !o.skipCleanup && a.isTableOutput() {
				errs = append(errs, a.print(e.Name()+" is being deleted\n"))
			}
		}
	}
	return deleting, errors.Join(errs...)
}

func deleteOne(ctx context.Context, f Fleet, e manifest.Entry, o deleteOptions) (manifest.Entry, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	switch m := e.Metadata(); {
	case e.Pool != nil:
		d := v1.Deletion{Reason: o.reason, SkipCleanup: o.skipCleanup}
		p, err := f.DeletePool(ctx, m.Namespace, m.Name, d, fleet.Request{Force: o.force})
		return manifest.Entry{Pool: &p}, err
	case o.skipCleanup:
		p, err := f.LeaveBehind(ctx, m.Namespace, m.Name, o.reason, fleet.Request{})
		return manifest.Entry{Proxy: &p}, err
	default:
		p, err := f.Delete(ctx, m.Namespace, m.Name, o.reason, fleet.Request{Force: o.force})
		return manifest.Entry{Proxy: &p}, err
	}
}

func longestDrain(proxies []v1.Proxy) (longest time.Duration) {
	for _, p := range proxies {
		longest = max(longest, p.Spec.DrainTimeout.Or(0))
	}
	return longest
}

func (a *app) waitGone(ctx, deadline context.Context, f Fleet, deleting []v1.Proxy, timeout time.Duration) error {
	var errs []error
	for i, p := range deleting {
		namespace, name := p.Metadata.Namespace, p.Metadata.Name
		a.setProgress("waiting until %s/%s is gone, %d of %d%s", namespace, name, i+1, len(deleting), drainNote(p))
		err := f.WaitGone(deadline, namespace, name)
		switch timedOut := err != nil && deadline.Err() != nil && ctx.Err() == nil; {
		case timedOut && p.Status.DrainUntil.After(a.Now()):
			errs = append(errs, timeoutf("%s/%s is not gone after %s%s; wait longer, or repeat with --force",
				namespace, name, timeout, drainNote(p)))
		case timedOut:
			errs = append(errs, timeoutf("%s/%s is still being deleted after %s; see \"egressfleet describe %s -n %s\", "+
				"or \"egressfleet delete --help\" if its backend no longer exists",
				namespace, name, timeout, name, namespace))
		case err != nil:
			errs = append(errs, fmt.Errorf("wait for %s/%s: %w", namespace, name, err))
		case a.isTableOutput():
			errs = append(errs, a.print(namespace+"/"+name+" is gone\n"))
		}
	}
	return errors.Join(errs...)
}

// drainNote returns a suffix that says when p's drain ends, or "".
func drainNote(p v1.Proxy) string {
	if !p.Status.Draining() {
		return ""
	}
	return "; it drains until " + p.Status.DrainUntil.UTC().Format(time.DateTime) + " UTC"
}

// waitSkipCleanup waits for proxies deleted with --skip-cleanup and prints the resources they
// left behind. In JSON and YAML, the Deleting condition lists them.
func (a *app) waitSkipCleanup(
	ctx, deadline context.Context, f Fleet, deleting []manifest.Entry, timeout time.Duration,
) error {
	var errs []error
	for i, e := range deleting {
		if e.Proxy == nil {
			continue
		}
		name := e.Name()
		a.setProgress("waiting until %s has ended, %d of %d", name, i+1, len(deleting))
		err := f.WaitGone(deadline, e.Metadata().Namespace, e.Metadata().Name)
		left, hasLeftovers := errors.AsType[*fleet.LeftError](err)
		line := name + " has ended: nothing is left\n"
		switch {
		case hasLeftovers:
			line = name + " has ended: " + oneLine(left.Error()) + "\n"
			if left.Proxy.Metadata.Name != "" {
				deleting[i].Proxy = &left.Proxy
			}
		case err != nil && deadline.Err() != nil && ctx.Err() == nil:
			line = ""
			errs = append(errs, timeoutf("%s has not ended after %s; deletion needs a running worker and "+
				"waits for any backend call in progress", name, timeout))
		case err != nil:
			line = ""
			errs = append(errs, fmt.Errorf("wait for %s: %w", name, err))
		}
		if a.isTableOutput() {
			errs = append(errs, a.print(line))
		}
	}

	if !a.isTableOutput() {
		errs = append(errs, a.printDocuments(deleting))
	}
	return errors.Join(errs...)
}
