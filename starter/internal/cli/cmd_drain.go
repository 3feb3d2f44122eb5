package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

const (
	defaultDrainTimeout = 30 * time.Minute
	// After proxies have been deleted, the next poll waits only for Visibility to catch up.
	drainPollInterval = 2 * time.Second
	visibilityDelay   = 50 * time.Millisecond
	drainConcurrency  = 8
)

const drainHelp = `Delete a provider's proxies in all namespaces, and wait until its backend lists no resources
of this installation. Proxies created meanwhile are deleted too, so stop any automation first.
Each instance gets its spec.drainTimeout, and the longest is added to the default --timeout.

A pool that lies wholly on the drained providers is deleted. From any other pool, drain removes
their spread entries, and the pool moves those members within its rollout limits; remove the
entries from your files too. If the other entries cannot hold a pool, drain changes nothing
and exits 4. If only standby entries remain, they become ordinary ones.

Without --yes, drain lists the pools and proxies and exits 1. After --timeout it lists the
remaining resources and exits 6. It waits for instances without a proxy, such as those left by
--skip-cleanup, but does not delete them; use "egressfleet gc run".`

type drainOptions struct {
	providers     []string
	all, yes      bool
	timeout       time.Duration
	reason        string
	force         bool
	allowForDrain bool // add the longest drainTimeout to the timeout
}

func (a *app) drainCommand() *cobra.Command {
	var o drainOptions
	cmd := &cobra.Command{
		Use:   "drain {--provider NAME | --all} --yes",
		Short: "Delete all proxies of a provider and verify that nothing is left",
		Long:  drainHelp, Args: exactly(0),
		Example: "  egressfleet drain --provider gcp\n" +
			"  egressfleet drain --provider gcp --yes --reason \"the project is closed\"",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.check(cmd.CommandPath()); err != nil {
				return err
			}
			o.allowForDrain = o.yes && !o.force && !cmd.Flags().Changed("timeout")
			return a.changeFleet(cmd.Context(), func(ctx context.Context, f Fleet) error {
				return a.drain(ctx, &drainer{Fleet: f, app: a, drainOptions: o, requested: map[string]bool{}})
			})
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&o.providers, "provider", nil, "drain these providers")
	flags.BoolVar(&o.all, "all", false, "drain every provider")
	flags.BoolVar(&o.yes, "yes", false, "make the changes instead of listing them")
	durationFlag(flags, &o.timeout, "timeout", defaultDrainTimeout, "how long to wait")
	reasonFlag(cmd, &o.reason)
	forceFlag(cmd, &o.force)
	return cmd
}

func (o drainOptions) check(command string) error {
	switch {
	case o.all == (len(o.providers) > 0):
		return usagef("%s: give either --provider or --all", command)
	case o.timeout <= 0:
		return usagef("%s: --timeout: %q must be positive", command, o.timeout)
	}
	for _, name := range o.providers {
		if !v1.IsName(name) {
			return usagef("%s: --provider: %q is not a DNS label", command, name)
		}
	}
	if err := (v1.Why{Reason: o.reason}).Validate(); err != nil {
		return usagef("%s: --%w", command, err)
	}
	return nil
}

// drainer holds the state of one drain.
type drainer struct {
	Fleet
	*app
	drainOptions
	requested map[string]bool // UIDs of the proxies and Pools whose deletion has been requested
	remaining drainStatus     // result of the last poll
}

// drainStatus lists the remaining Pools and proxies and, once there are none, the remaining
// backend resources.
type drainStatus struct {
	Pools   []poolPlan `json:"pools,omitempty"`
	Proxies []v1.Proxy `json:"proxies"`
	Sweeps  []gc.Sweep `json:"sweeps,omitempty"`
	Error   string     `json:"error,omitempty"` // why the last poll failed
	err     error
}

func (a *app) drain(ctx context.Context, d *drainer) error {
	if d.allowForDrain {
		d.timeout += longestDrain(d.listTargets(ctx).Proxies) // poll reports and retries a failure
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()

	if !d.yes {
		return d.dryRun(timeoutCtx)
	}
	for {
		d.poll(timeoutCtx)
		if d.remaining.empty() {
			return d.finish("nothing is left\n", nil)
		}
		if err := d.remaining.refusal(); err != nil {
			return d.finish(d.remaining.text(a.view()), err)
		}
		if name, unknown := d.remaining.unknownProvider(); unknown {
			return d.finish(d.remaining.text(a.view()), fmt.Errorf("drain: --provider: %q is not configured, "+
				"so its instances cannot be listed", name))
		}

		d.setProgress("%s", d.remaining.progressText())
		select {
		case <-timeoutCtx.Done():
			return d.finish(d.remaining.text(a.view()),
				timeoutf("drain: timed out after %s; resources remain or could not be listed", d.timeout))
		case <-d.After(d.remaining.pollDelay()):
		}
	}
}

func (d *drainer) finish(text string, err error) error {
	d.remaining.Proxies = append([]v1.Proxy{}, d.remaining.Proxies...)
	for i := range d.remaining.Proxies {
		d.remaining.Proxies[i].Spec = d.remaining.Proxies[i].Spec.Redacted()
	}
	if d.remaining.err != nil {
		d.remaining.Error = d.remaining.err.Error()
	}
	return errors.Join(d.printResult(d.remaining, text), err)
}

func (d *drainer) dryRun(ctx context.Context) error {
	r := d.listTargets(ctx)
	if r.err != nil {
		return fmt.Errorf("drain: %w", r.err)
	}
	d.remaining = r
	text, pools := proxyTable(d.view().withNamespaces(), r.Proxies), ""
	if len(r.Pools) > 0 {
		text, pools = poolPlanTable(d.view(), r.Pools)+"\n"+text, "change these pools as listed and "
	}
	return d.finish(text, errors.Join(r.refusal(), fmt.Errorf(
		"drain: nothing was deleted; pass --yes to %sdelete these %d proxies and their instances", pools, len(r.Proxies))))
}

func (d *drainer) covers(provider string) bool {
	return d.all || slices.Contains(d.providers, provider)
}

// listTargets returns the Pools and proxies on the drained providers, from all namespaces.
func (d *drainer) listTargets(ctx context.Context) drainStatus {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	proxies, err := d.List(ctx, "")
	if err != nil {
		return drainStatus{err: err}
	}
	proxies = slices.DeleteFunc(proxies, func(p v1.Proxy) bool { return !d.covers(p.Spec.Provider) })
	plans, err := d.planPools(ctx, proxies)
	return drainStatus{Pools: plans, Proxies: proxies, err: err}
}

// poll changes the Pools, deletes the proxies that no Pool will delete, and waits for those. If
// nothing remains, it lists the backends. A failure to list the targets keeps the previous result.
func (d *drainer) poll(ctx context.Context) {
	r := d.listTargets(ctx)
	switch {
	case r.err != nil:
		d.remaining.err = r.err
	case r.refusal() != nil:
		d.remaining = r
	case len(r.Pools) > 0 || len(r.Proxies) > 0:
		proxies := slices.DeleteFunc(slices.Clone(r.Proxies), func(p v1.Proxy) bool { return d.leftToPool(p, r.Pools) })
		if len(proxies) > 0 {
			d.setProgress("deleting %d proxies", len(proxies))
		}
		r.err = errors.Join(d.changePools(ctx, r.Pools), d.deleteAll(ctx, proxies))
		d.remaining = r
		d.waitAll(ctx, proxies)
	default:
		d.listBackends(ctx)
	}
}

func (d *drainer) listBackends(ctx context.Context) {
	// Keep the more specific message if the last poll found instances.
	if !slices.ContainsFunc(d.remaining.Sweeps, func(s gc.Sweep) bool { return s.Listed > 0 }) {
		d.setProgress("listing backend resources")
	}
	s := schedules.OrphanGC()
	s.ID = s.ID + "/drain"
	s.Summary = "list remaining resources"
	var r gc.Result
	err := d.RunSweep(ctx, s, gc.Input{Providers: d.providers, Plan: true, Everything: true}, &r)
	d.remaining = d.listTargets(ctx) // Visibility lags, so a new proxy or Pool may appear only now
	d.remaining.Sweeps = r.Sweeps
	d.remaining.err = errors.Join(err, d.remaining.err)
}

// deleteAll requests each proxy's deletion once.
func (d *drainer) deleteAll(ctx context.Context, proxies []v1.Proxy) error {
	errs := make([]error, len(proxies))
	var group errgroup.Group
	group.SetLimit(drainConcurrency)
	for i, p := range proxies {
		if d.requested[p.Metadata.UID] {
			continue
		}
		group.Go(func() error {
			errs[i] = d.deleteOne(ctx, p)
			return nil
		})
	}
	_ = group.Wait()
	for i, p := range proxies {
		d.requested[p.Metadata.UID] = errs[i] == nil
	}
	return errors.Join(errs...)
}

func (d *drainer) deleteOne(ctx context.Context, p v1.Proxy) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := d.Delete(ctx, p.Metadata.Namespace, p.Metadata.Name, d.reason, fleet.Request{Force: d.force})
	if err != nil && !errors.Is(err, fleet.ErrNotFound) {
		return fmt.Errorf("delete %s/%s: %w", p.Metadata.Namespace, p.Metadata.Name, err)
	}
	return nil
}

// waitAll waits for the workflows to complete. Leftovers show up in the backend listing.
func (d *drainer) waitAll(ctx context.Context, proxies []v1.Proxy) {
	for i, p := range proxies {
		d.setProgress("waiting until %s/%s is gone, %d of %d", p.Metadata.Namespace, p.Metadata.Name, i+1, len(proxies))
		err := d.WaitGone(ctx, p.Metadata.Namespace, p.Metadata.Name)
		if err != nil && ctx.Err() != nil {
			return // timed out; the proxy is reported as remaining
		}
	}
}

func (r drainStatus) pollDelay() time.Duration {
	if len(r.Proxies) > 0 && len(r.Pools) == 0 && r.err == nil {
		return visibilityDelay
	}
	return drainPollInterval
}

// unknownProvider returns a provider that is not configured, which retrying cannot fix.
func (r drainStatus) unknownProvider() (string, bool) {
	for _, s := range r.Sweeps {
		if s.Fault != nil && s.Fault.Reason == v1.ReasonProviderNotConfigured {
			return s.Provider, true
		}
	}
	return "", false
}

func (r drainStatus) empty() bool {
	return r.err == nil && len(r.Pools)+len(r.Proxies) == 0 && !slices.ContainsFunc(r.Sweeps, func(s gc.Sweep) bool {
		return s.Fault != nil || s.Listed > 0 || len(s.Omitted) > 0
	})
}

// progressText describes what drain is waiting for. Instances without a proxy, such as those
// left by --skip-cleanup, remain until the backend or garbage collection deletes them.
func (r drainStatus) progressText() string {
	listed := []string{}
	for _, s := range r.Sweeps {
		switch {
		case s.Fault != nil:
			listed = append(listed, fmt.Sprintf("%s cannot be listed: %s", s.Provider, s.Fault.Text))
		case s.Listed > 0:
			listed = append(listed, fmt.Sprintf("%s still lists %d", s.Provider, s.Listed))
		case len(s.Omitted) > 0:
			listed = append(listed, fmt.Sprintf("%s could not list %s", s.Provider, strings.Join(s.Omitted, ", ")))
		}
	}
	switch {
	case r.err != nil:
		return "retrying after error: " + r.err.Error()
	case len(r.Pools) > 0:
		return fmt.Sprintf("%d proxies remain; %s", len(r.Proxies), r.Pools[0].progressText())
	case len(r.Proxies) > 0:
		return fmt.Sprintf("checking that %d proxies are gone", len(r.Proxies))
	case len(listed) > 0:
		return strings.Join(listed, "; ") + "; waiting for garbage collection to delete orphans; " +
			"\"egressfleet gc plan\" lists them"
	default:
		return "listing backend resources"
	}
}

// text renders the remaining resources and the last error.
func (r drainStatus) text(v view) string {
	var b strings.Builder
	if len(r.Pools) > 0 {
		b.WriteString(poolPlanTable(v, r.Pools) + "\n")
	}
	if len(r.Proxies) > 0 {
		b.WriteString(proxyTable(v.withNamespaces(), r.Proxies))
	}
	if len(r.Sweeps) > 0 {
		b.WriteString(gcTable(v, gc.Result{Sweeps: r.Sweeps}, true))
	}
	if r.err != nil {
		fmt.Fprintf(&b, "%s\n", oneLine(r.err.Error()))
	}
	return b.String()
}
