package digitalocean

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

const (
	// deleteWait is how long a Delete waits for a Droplet to be created, and then for it to be gone.
	deleteWait = 25 * time.Second
	// resendInterval spaces out the DELETE requests for one Droplet. DigitalOcean has blocked accounts
	// whose clients repeated them.
	resendInterval = time.Minute
)

// Delete implements providers.Provider. It returns once the Droplet and its tags are gone.
func (p *Provider) Delete(ctx context.Context, id string) error {
	number, name, err := cloudapi.ParseNumberedID(idPattern, id)
	if err == nil {
		run := func(ctx context.Context) error { return p.delete(ctx, int(number), name) }
		err = p.change(ctx, name, deleteWeight, run)
	}
	if err != nil {
		return p.fail(ctx, providers.OpDelete, id, err)
	}
	p.reporter.Success(ctx, providers.OpDelete, id)
	return nil
}

func (p *Provider) delete(ctx context.Context, number int, name string) error {
	d, err := p.read(ctx, number)
	if err != nil {
		return err
	}
	if d != nil {
		return p.destroy(ctx, d)
	}
	tags, err := p.listTags(ctx) // an earlier call may have left some
	if err != nil {
		return err
	}
	named, err := p.confirmGone(ctx, number, name)
	if err != nil {
		return err
	}
	return p.deleteTags(ctx, p.unusedMarks(tags, named)[name])
}

// confirmGone checks a 404 against the listing by name, which it returns. A gateway can send a 404 too, and
// deleting the tags of a Droplet that still exists would hide it from every listing.
func (p *Provider) confirmGone(ctx context.Context, number int, name string) ([]godo.Droplet, error) {
	named, err := p.dropletsNamed(ctx, name)
	if err != nil || slices.ContainsFunc(named, func(d godo.Droplet) bool { return d.ID == number }) {
		return nil, cmp.Or(err, stillExists(number))
	}
	p.gone.Put(p.now(), number, struct{}{}, cloudapi.FailureTTL)
	return named, nil
}

func stillExists(number int) error {
	return providerkit.Transientf("Droplet %d still exists after a request to delete it", number)
}

// destroy deletes a Droplet and then its tags.
func (p *Provider) destroy(ctx context.Context, d *godo.Droplet) error {
	exists := true
	// await reads d again until it is gone or passes done.
	await := func(done func() bool) (bool, error) {
		return p.poll(ctx, deleteWait, func() (bool, error) {
			current, err := p.read(ctx, d.ID)
			d, exists = cmp.Or(current, d), current != nil
			return err == nil && (!exists || done()), err
		})
	}
	if p.isBeingCreated(ctx, d) {
		if created, err := await(func() bool { return d.Status != statusNew && !d.Locked }); !created {
			return cmp.Or(err, providerkit.Transientf("Droplet %d cannot be deleted until it has been created", d.ID))
		}
	}
	if exists {
		sendErr := p.sendDelete(ctx, d.ID)
		if hadNoEffect(sendErr) {
			return sendErr
		}
		if gone, err := await(func() bool { return false }); !gone { // also resolves a lost response
			return cmp.Or(sendErr, err, stillExists(d.ID))
		}
	}
	if _, err := p.confirmGone(ctx, d.ID, d.Name); err != nil {
		return err
	}
	return p.deleteTags(ctx, marksOf(d.Tags).tags)
}

// isBeingCreated reports whether the API would refuse to delete d, because its create is still under way.
// A Droplet whose create has failed stays new, and a create that never ends must not keep it for ever.
func (p *Provider) isBeingCreated(ctx context.Context, d *godo.Droplet) bool {
	if d.Status != statusNew || p.age(d) >= tagDeadline {
		return false
	}
	hasFailed := errors.As(p.checkBoot(ctx, d), new(cloudapi.BootError))
	return !hasFailed
}

// sendDelete sends nothing if it has done so recently.
func (p *Provider) sendDelete(ctx context.Context, number int) error {
	if sent, ok := p.deletes.Get(p.now(), number); ok && p.now().Sub(sent) < resendInterval {
		return nil
	}
	_, err := p.client.Droplets.Delete(ctx, number)
	if !cloudapi.NotSent(err) {
		p.deletes.Put(p.now(), number, p.now(), cloudapi.FailureTTL)
	}
	return ignoreNotFound(err)
}

// deleteTags goes on after a failure, because a retry would first have to list all tags.
func (p *Provider) deleteTags(ctx context.Context, tags []string) (err error) {
	for _, tag := range tags {
		err = cmp.Or(err, p.deleteTag(ctx, tag))
	}
	return err
}

func (p *Provider) deleteTag(ctx context.Context, tag string) error {
	_, err := p.client.Tags.Delete(ctx, tag)
	return ignoreNotFound(err)
}
