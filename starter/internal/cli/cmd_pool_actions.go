package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/plancost"
)

const scaleHelp = `Set the number of members of a pool. Surplus members drain before they are deleted. The next
apply sets the number in its file again. --wait exits with 1 as soon as the pool is Stalled.`

const rotateHelp = `Replace every member of a pool, within spec.rollout. By default, a new member is ready before
an old one drains. --wait exits with 1 as soon as the pool is Stalled. Unless --timeout is given,
it adds the time that the rollout spends on spec.rollout.minReady.`

// poolAction is a request that a command sends to one Pool.
type poolAction struct {
	confirmation string // printed after the Pool's name on success
	invalid      error  // about a flag; its field names match the flags
	send         func(ctx context.Context, f Fleet, name string, r fleet.Request) (v1.Pool, error)
	changesCost  bool
}

func (a *app) scaleCommand() *cobra.Command {
	var replicas int
	var o waitOptions
	cmd := &cobra.Command{
		Use: "scale POOL --replicas N", Short: "Set the number of members of a pool", Long: scaleHelp,
		Args: atLeast(1), ValidArgsFunction: a.completeTargets(syntax{bare: kindPool}, kindPool),
		Annotations: printsNames(),
		Example:     "  egressfleet scale shop --replicas 20 --wait",
		RunE: func(cmd *cobra.Command, args []string) error {
			var scale v1.Scale
			if cmd.Flags().Changed("replicas") {
				scale.Replicas = &replicas
			} else if last := len(args) - 1; last > 0 && strings.Trim(args[last], "0123456789") == "" {
				meant := withArgsAs(cmd, "--replicas", args[last:]) + " " + shellquote.Join(args[:last]...)
				return slip(cmd, "--replicas is required", meant)
			}
			return a.runPoolAction(cmd, args, o, poolAction{
				confirmation: fmt.Sprintf("is being scaled to %d", replicas), invalid: scale.Validate(), changesCost: true,
				send: func(ctx context.Context, f Fleet, name string, r fleet.Request) (v1.Pool, error) {
					return f.ScalePool(ctx, a.namespace, name, scale, r)
				},
			})
		},
	}
	cmd.Flags().IntVar(&replicas, "replicas", 0, fmt.Sprintf("number of members, 0 to %d; required", v1.MaxReplicas))
	o.addFlags(cmd, "wait until the pool is ready at its new size")
	return cmd
}

func (a *app) rotateCommand() *cobra.Command {
	var why v1.Why
	var o waitOptions
	cmd := &cobra.Command{
		Use: "rotate POOL", Short: "Replace every member of a pool", Long: rotateHelp,
		Args: atLeast(1), ValidArgsFunction: a.completeTargets(syntax{bare: kindPool}, kindPool),
		Annotations: printsNames(),
		Example:     "  egressfleet rotate shop --wait",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runPoolAction(cmd, args, o, poolAction{
				confirmation: "is being rotated", invalid: why.Validate(),
				send: func(ctx context.Context, f Fleet, name string, r fleet.Request) (v1.Pool, error) {
					return f.RotatePool(ctx, a.namespace, name, why.Reason, r)
				},
			})
		},
	}
	reasonFlag(cmd, &why.Reason)
	o.addFlags(cmd, "wait until every member has been replaced")
	return cmd
}

func (a *app) runPoolAction(cmd *cobra.Command, args []string, o waitOptions, act poolAction) error {
	if act.invalid != nil {
		return usagef("%s: --%w", cmd.CommandPath(), act.invalid)
	}
	pool, err := parseOne(cmd, kindPool, args)
	if err := errors.Join(o.check(cmd), err); err != nil {
		return err
	}
	name := pool.name
	if pool.kind != kindPool {
		return usagef("%s: takes a pool, not a proxy; %s lists the pools",
			cmd.CommandPath(), suggest(a.namespace, "get pools"))
	}

	return a.changeFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
		var before manifest.Entry
		if act.changesCost {
			wanted := v1.Pool{Metadata: v1.Metadata{Namespace: a.namespace, Name: name}}
			before = currentOrZero(ctx, f, manifest.Entry{Pool: &wanted})
		}

		callCtx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		p, err := act.send(callCtx, f, name, fleet.Request{ID: rand.Text()})
		if err != nil {
			return a.poolError(ctx, f, cmd.Name(), name, err)
		}

		e := manifest.Entry{Pool: &p}
		if a.isTableOutput() {
			err = a.print(e.Name() + " " + act.confirmation + "\n")
		}
		if act.changesCost {
			checked := func() configuredProviders { return a.lookUpProviders(ctx, f, []manifest.Entry{e}) }
			a.printCostChanges(ctx, f, []plancost.Change{{Before: before, After: e}}, checked)
		}
		return errors.Join(err, a.waitAndPrint(ctx, f, []manifest.Entry{e}, o))
	})
}
