package digitalocean

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

const (
	maxUserData = 64 << 10
	// settleTime is how long the Droplet of a POST with an unknown outcome may take to be listed.
	settleTime = time.Minute
	// tagWait is how long one Create waits for a Droplet's tags.
	tagWait = 30 * time.Second
)

// creation is one call of Create.
//
// The API has no idempotency key and allows equal names, so a lost response must be resolved by looking
// the name up. That alone is not enough: the request may still be on its way, and the retry may run on
// another worker. So each POST is preceded by an intent, a tag that is deleted once the outcome is known.
// A caller that finds an intent but no Droplet watches the name for settleTime before it posts. The
// intent also shows that a Droplet whose tags are still missing is this installation's.
//
// Nothing makes writing the intent exclusive, so two workers that start together can both post. Each
// looks the name up afterwards, and deletes all but the lowest ID.
type creation struct {
	*Provider
	req   providers.CreateRequest
	at    placement
	named []godo.Droplet // as of the latest lookup, by ID
}

// untaggedFailure ends a creation whose Droplet has failed before it was listed with its tags.
type untaggedFailure struct{ number int }

func (f untaggedFailure) Error() string {
	return fmt.Sprintf("the create of Droplet %d has failed", f.number)
}

// CheckUserData implements providers.UserDataChecker.
func (*Provider) CheckUserData(userData []byte) error {
	return providerkit.CheckUserData(userData, maxUserData, providers.UserDataASCII)
}

// Create implements providers.Provider. It returns once the Droplet has its tags, or its create has failed.
func (p *Provider) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	at, placementErr := p.settings.resolvePlacement(req.Placement)
	c := &creation{Provider: p, req: req, at: at}
	err := cmp.Or(providerkit.CheckRequest(req), placementErr,
		providerkit.CheckUserData(req.CloudInit, maxUserData, providers.UserDataBinary)) // submit checks the format
	if err == nil {
		err = p.change(ctx, req.Name, createWeight, c.run)
	}
	if failure, ok := errors.AsType[untaggedFailure](err); ok {
		// Get reports it, like any other failure of a create that DigitalOcean has accepted.
		id := idOf(&godo.Droplet{ID: failure.number, Name: req.Name})
		p.reporter.Success(ctx, providers.OpCreate, id, slog.Int("cloudInitBytes", len(req.CloudInit)))
		return id, nil
	}
	if err != nil {
		return "", p.fail(ctx, providers.OpCreate, "", err)
	}
	d := &c.named[0]
	p.booting.Track(p.now(), int64(d.ID), p.isBooting(d))
	p.reporter.Success(ctx, providers.OpCreate, idOf(d), slog.Int("cloudInitBytes", len(req.CloudInit)))
	return idOf(d), nil
}

// run leaves the request's Droplet first in c.named.
func (c *creation) run(ctx context.Context) error {
	if _, err := c.lookUp(ctx); err != nil {
		return err
	}
	if len(c.named) == 0 {
		if err := c.awaitEarlierPost(ctx); err != nil {
			return err
		}
	}
	if len(c.named) > 0 {
		if usable, err := c.adopt(ctx); usable || err != nil {
			return err
		}
	}
	id, err := c.submit(ctx)
	if err != nil {
		return err
	}
	return c.settle(ctx, id)
}

func (c *creation) lookUp(ctx context.Context) (found bool, err error) {
	c.named, err = c.dropletsNamed(ctx, c.req.Name)
	return len(c.named) > 0, err
}

func (c *creation) intent() string { return intentTag(c.req.Installation, c.req.Name) }

func (c *creation) hasIntent(ctx context.Context) (bool, error) {
	_, _, err := c.client.Tags.Get(ctx, c.intent())
	return err == nil, ignoreNotFound(err)
}

// writeIntent repeats a request that got no response, which is safe for a tag. Otherwise the retry of the
// create would find the intent, and spend most of its retry window watching for a Droplet that nobody requested.
func (c *creation) writeIntent(ctx context.Context) error {
	request := &godo.TagCreateRequest{Name: c.intent()}
	_, _, err := c.client.Tags.Create(ctx, request)
	if err != nil && statusOf(err) == 0 && !cloudapi.NotSent(err) && !errors.Is(err, cloudapi.ErrThrottled) {
		_, _, err = c.client.Tags.Create(ctx, request)
	}
	return err
}

// dropIntent is only a cleanup. An intent that stays delays the name's next create, until a listing sweeps it.
func (c *creation) dropIntent(ctx context.Context) { _ = c.deleteTag(ctx, c.intent()) }

func (c *creation) awaitEarlierPost(ctx context.Context) error {
	pending, err := c.hasIntent(ctx)
	if pending {
		_, err = c.poll(ctx, settleTime, func() (bool, error) { return c.lookUp(ctx) })
	}
	return err
}

// adopt reports whether the name's Droplet answers the request. If not, it has been deleted.
func (c *creation) adopt(ctx context.Context) (usable bool, _ error) {
	if d := &c.named[0]; c.staysUntagged(ctx, d) {
		if ours, err := c.hasIntent(ctx); !ours {
			return false, cmp.Or(err, c.checkOwner(d))
		}
		return false, c.destroy(ctx, d)
	}
	if err := c.settle(ctx, c.named[0].ID); err != nil {
		return false, err
	}
	d := &c.named[0]
	if _, dying := c.deletes.Get(c.now(), d.ID); dying {
		return false, c.destroy(ctx, d)
	}
	if marksOf(d.Tags).attempt >= c.req.Attempt {
		return true, nil // Get reports a failure of this attempt
	}
	if err := c.checkBoot(ctx, d); !errors.As(err, new(cloudapi.BootError)) {
		return true, err
	}
	return false, c.destroy(ctx, d)
}

// staysUntagged reports whether d lacks its tags, and there is no point in waiting for them.
func (c *creation) staysUntagged(ctx context.Context, d *godo.Droplet) bool {
	if marksOf(d.Tags).complete {
		return false
	}
	return c.age(d) > tagDeadline || errors.As(c.checkBoot(ctx, d), new(cloudapi.BootError))
}

// settle waits until the Droplet id is listed and the name's oldest has its tags. It then deletes the others.
func (c *creation) settle(ctx context.Context, id int) (err error) {
	settled := func() bool {
		return slices.ContainsFunc(c.named, func(d godo.Droplet) bool { return d.ID == id }) &&
			marksOf(c.named[0].Tags).complete
	}
	if !settled() {
		_, err = c.poll(ctx, tagWait, func() (bool, error) { _, err := c.lookUp(ctx); return settled(), err })
	}
	if err != nil {
		return err
	}
	if !settled() {
		return c.explainUnsettled(ctx, id)
	}
	if err := c.checkOwner(&c.named[0]); err != nil {
		return err
	}
	for _, d := range c.named[1:] {
		if d.ID == id || c.checkOwner(&d) == nil {
			if err := c.destroy(ctx, &d); err != nil {
				return fmt.Errorf("delete the duplicate %s: %w", idOf(&d), err)
			}
		}
	}
	c.dropIntent(ctx)
	return nil
}

// explainUnsettled returns an untaggedFailure if the Droplet id is not listed with its tags because its create has
// failed. A failed Droplet may stay without tags, or disappear.
func (c *creation) explainUnsettled(ctx context.Context, id int) error {
	var bootErr error
	if i := slices.IndexFunc(c.named, func(d godo.Droplet) bool { return d.ID == id }); i >= 0 {
		bootErr = c.checkBoot(ctx, &c.named[i])
	} else {
		bootErr = c.explainAbsence(ctx, id)
	}
	notYet := providerkit.Transientf("Droplet %d was created, but is not listed with its tags yet", id)
	if !errors.As(bootErr, new(cloudapi.BootError)) {
		return notYet
	}

	// The caller will delete the Droplet, and without tags, only the intent shows that it is this installation's.
	if ours, err := c.hasIntent(ctx); !ours {
		return cmp.Or(err, notYet)
	}
	if len(c.named) == 0 {
		c.dropIntent(ctx)
	}
	return untaggedFailure{id}
}

func (c *creation) checkOwner(d *godo.Droplet) error {
	m := marksOf(d.Tags)
	return providerkit.CheckOwner(c.req, providers.Holder{UID: m.uid, Installation: m.installation}, m.complete)
}

// submit tries each region until one accepts the Droplet. It goes on only after a definite refusal.
func (c *creation) submit(ctx context.Context) (id int, err error) {
	// The API accepts any text, but users report that other characters than ASCII reach the Droplet corrupted,
	// and that cloud-init then discards the whole file. The check comes after the lookup, so that a repeated
	// create still finds a Droplet that an earlier release has made from such a file.
	if err := c.CheckUserData(c.req.CloudInit); err != nil {
		return 0, err
	}
	if _, err := cloudapi.IPv4Ranges(c.settings.ranges); err != nil {
		return 0, err
	}

	keys, err := c.keys.Load(ctx, c.now, struct{}{}, keysTTL, func() ([]godo.DropletCreateSSHKey, error) {
		return c.ensureKeys(ctx)
	})
	if err != nil {
		return 0, err
	}

	if err := c.writeIntent(ctx); err != nil {
		return 0, err
	}
	// This comes after the intent, which keeps another worker's sweep from deleting the firewall as unused.
	if err := c.ensureFirewalls(ctx, c.req.Port); err != nil {
		c.dropIntent(ctx)
		return 0, err
	}

	for _, region := range cloudapi.Spread(c.req.Name, c.at.regions) {
		if id, err = c.post(ctx, region, keys); !says(err, unavailableRE) {
			break
		}
	}

	if hadNoEffect(err) {
		c.dropIntent(ctx)
	}
	if says(err, keyRE) {
		c.keys.Clear()
	}
	return id, err
}

func (c *creation) post(ctx context.Context, region string, keys []godo.DropletCreateSSHKey) (int, error) {
	request := &godo.DropletCreateRequest{
		Name: c.req.Name, Region: region, Size: c.at.size, Image: godo.DropletCreateImage{Slug: c.at.image},
		SSHKeys: keys, UserData: string(c.req.CloudInit), WithDropletAgent: new(false),
		Tags: slices.Concat(markTags(c.req), c.settings.Tags, c.settings.FirewallTags),
	}
	if number, err := strconv.Atoi(c.at.image); err == nil {
		request.Image = godo.DropletCreateImage{ID: number}
	}
	if c.SourceRanges() != nil {
		request.Tags = append(request.Tags, c.firewallName(c.req.Port))
	}
	d, _, err := c.client.Droplets.Create(ctx, request)
	switch {
	case err != nil:
		return 0, fmt.Errorf("%s in %s: %w", c.at.size, region, sanitize(err, c.req.CloudInit))
	case d == nil || d.ID == 0:
		return 0, errNotTheAPI
	default:
		return d.ID, nil
	}
}
