package digitalocean

import (
	"context"
	"slices"
	"time"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/providers"
)

// checkProtection keeps a running Droplet from use until a firewall covers it. A firewall that selects by
// tag starts late, and someone may have deleted it or its tag. A managed firewall is then restored. A
// Droplet that has lost the tag is reported as stopped, so that it is replaced.
func (p *Provider) checkProtection(
	ctx context.Context, d *godo.Droplet, inst providers.Instance,
) (providers.Instance, error) {
	firewalls, response, err := p.client.Firewalls.ListByDroplet(ctx, d.ID, &godo.ListOptions{PerPage: pageSize})
	if err := checkPage(response, err); err != nil {
		return inst, err
	}
	if slices.ContainsFunc(firewalls, func(f godo.Firewall) bool { return p.covers(f, d) }) {
		return inst, nil
	}
	mayCome := p.age(d) <= tagDeadline || slices.ContainsFunc(firewalls, p.isRecent)
	switch i := slices.IndexFunc(d.Tags, p.ownsFirewall); {
	case len(firewalls) > 0 || p.SourceRanges() == nil:
	case i >= 0:
		err = p.withFirewalls(ctx, func(all []godo.Firewall) error {
			mayCome = mayCome || !selects(all, d.Tags[i])
			return p.syncIfOwn(ctx, all, d.Tags[i])
		})
	case marksOf(d.Tags).complete: // the tag would have come with the marks
		mayCome = p.age(d) <= settleTime
	}
	inst.State = providers.StateStopped
	inst.Reason = "no firewall covers the Droplet"
	if mayCome {
		inst.State = providers.StateProvisioning
		inst.Reason = "waiting for its firewall"
	}
	return inst, err
}

// covers reports whether f, which selects d, has reached it. Unless one of the two is new, a change that is
// still waiting is one of the rules, and the earlier ones apply meanwhile.
func (p *Provider) covers(f godo.Firewall, d *godo.Droplet) bool {
	isNew := p.age(d) <= tagDeadline || p.isRecent(f)
	return !slices.ContainsFunc(f.PendingChanges, func(c godo.PendingChange) bool {
		return c.DropletID == d.ID && (isNew || c.Status == "failed")
	})
}

func (p *Provider) isRecent(f godo.Firewall) bool {
	created, _ := time.Parse(time.RFC3339, f.Created)
	return p.now().Sub(created) <= tagDeadline
}
