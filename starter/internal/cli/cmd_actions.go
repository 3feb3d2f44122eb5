package cli

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// action is a request that a command sends to each named proxy in turn.
type action struct {
	verb         string // for errors
	confirmation string // printed after the proxy's name on success
	send         func(ctx context.Context, f Fleet, name, requestID string) (v1.Proxy, error)
}

func (a *app) replaceCommand() *cobra.Command {
	var why v1.Why
	var force bool
	cmd := &cobra.Command{
		Use: "replace NAME…", Short: "Replace the instances of proxies", Args: atLeast(1),
		ValidArgsFunction: a.completeTargets(severalNames(), kindProxy), Annotations: printsNames(),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runAction(cmd, args, why.Validate(), action{
				"replace", "is being replaced",
				func(ctx context.Context, f Fleet, name, id string) (v1.Proxy, error) {
					return f.Replace(ctx, a.namespace, name, why.Reason, fleet.Request{ID: id, Force: force})
				},
			})
		},
	}
	reasonFlag(cmd, &why.Reason)
	forceFlag(cmd, &force)
	return cmd
}

func (a *app) retryCommand() *cobra.Command {
	var why v1.Why
	cmd := &cobra.Command{
		Use: "retry NAME…", Short: "Retry a failed operation now, unblocking the proxy", Args: atLeast(1),
		ValidArgsFunction: a.completeTargets(severalNames(), kindProxy), Annotations: printsNames(),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runAction(cmd, args, why.Validate(), action{
				"retry", "is being retried",
				func(ctx context.Context, f Fleet, name, id string) (v1.Proxy, error) {
					return f.Retry(ctx, a.namespace, name, why.Reason, fleet.Request{ID: id})
				},
			})
		},
	}
	reasonFlag(cmd, &why.Reason)
	return cmd
}

func (a *app) holdCommand() *cobra.Command {
	var h v1.Hold
	cmd := &cobra.Command{
		Use: "hold NAME…", Short: "Remove proxies from discovery but keep their instances", Args: atLeast(1),
		SuggestFor:        []string{"pause"},
		ValidArgsFunction: a.completeTargets(severalNames(), kindProxy), Annotations: printsNames(),
		Example: "  egressfleet hold a --for 1h --reason billing",
		RunE: func(cmd *cobra.Command, args []string) error {
			if h.For == "" && cmd.Flags().Changed("for") {
				return usagef("%s: --for: %q is not a duration; omit it to hold until resumed", cmd.CommandPath(), "")
			}
			confirmation := "is held until it is resumed"
			if h.For != "" {
				confirmation = "is held for " + string(h.For)
			}
			return a.runAction(cmd, args, h.Validate(), action{
				"hold", confirmation,
				func(ctx context.Context, f Fleet, name, id string) (v1.Proxy, error) {
					return f.Hold(ctx, a.namespace, name, h, fleet.Request{ID: id})
				},
			})
		},
	}
	reasonFlag(cmd, &h.Reason)
	cmd.Flags().StringVar((*string)(&h.For), "for", "", "duration, such as 90s, 1h30m or 2d (default: until resumed)")
	return cmd
}

func (a *app) resumeCommand() *cobra.Command {
	var why v1.Why
	cmd := &cobra.Command{
		Use: "resume NAME…", Short: "Return held proxies to discovery", Args: atLeast(1),
		ValidArgsFunction: a.completeTargets(severalNames(), kindProxy), Annotations: printsNames(),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runAction(cmd, args, why.Validate(), action{
				"resume", "is no longer held",
				func(ctx context.Context, f Fleet, name, id string) (v1.Proxy, error) {
					return f.Resume(ctx, a.namespace, name, why.Reason, fleet.Request{ID: id})
				},
			})
		},
	}
	reasonFlag(cmd, &why.Reason)
	return cmd
}

// runAction continues after an error, so that one bad name does not block the others.
// validationErr becomes a usage error; its field names match the flags.
func (a *app) runAction(cmd *cobra.Command, args []string, validationErr error, act action) error {
	if validationErr != nil {
		return usagef("%s: --%w", cmd.CommandPath(), validationErr)
	}
	return a.changeFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
		t, err := a.resolveChange(ctx, f, act.verb, args)
		if err != nil {
			return err
		}
		var accepted []v1.Proxy
		var errs []error
		for _, name := range t.names(kindProxy) {
			p, err := a.sendAction(ctx, f, name, act)
			if err != nil {
				errs = append(errs, a.proxyError(ctx, f, act.verb, name, err))
				continue
			}
			accepted = append(accepted, p)
			if a.isTableOutput() {
				errs = append(errs, a.print(a.namespace+"/"+name+" "+act.confirmation+"\n"))
			}
		}
		if !a.isTableOutput() {
			errs = append(errs, a.printProxies(accepted))
		}
		return errors.Join(errs...)
	})
}

// sendAction sets a request ID, which makes retries idempotent.
func (a *app) sendAction(ctx context.Context, f Fleet, name string, act action) (v1.Proxy, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return act.send(ctx, f, name, rand.Text())
}
