package digitalocean

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/internal/cloudapi"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	// deleteWait is how long a Delete waits for a Droplet to be unlocked, and then for it to be gone.
	deleteWait = 25 * time.Second
	// resendInterval spaces out the DELETE requests for one Droplet. DigitalOcean has blocked accounts
	// whose clients repeated them.
	resendInterval = time.Minute
)

// Delete implements providers.Provider. It returns once the Droplet and its tags are gone.
func (p *Provider) Delete(ctx context.Context, id string) error {
	number, name, err := cloudapi.ParseNumberedID(idPattern, id)
	if err == nil {
		err = p.change(ctx, name, func(ctx context.Context) error { return p.delete(ctx, int(number), name) })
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
	// An earlier call may have left tags. These requests also confirm that the 404 was about the Droplet.
	tags, err := p.listTags(ctx)
	if err != nil {
		return err
	}
	named, err := p.dropletsNamed(ctx, name)
	if err != nil {
		return err
	}
	if _, known := p.deletes.Get(p.now(), number); !known {
		p.deletes.Put(p.now(), number, p.now(), failureTTL) // ends the report of a failed create
	}
	return p.deleteTags(ctx, p.unusedMarks(tags, named)[name])
}

// destroy deletes d and then its tags. In the other order, a failure would leave a Droplet that no
// listing shows.
func (p *Provider) destroy(ctx context.Context, d *godo.Droplet) (err error) {
	number, tags := d.ID, marksOf(d.Tags).tags
	await := func(done func() bool) (bool, error) {
		return p.poll(ctx, deleteWait, func() (bool, error) {
			if d, err = p.read(ctx, number); d != nil {
				tags = marksOf(d.Tags).tags
			}
			return err == nil && (d == nil || done()), err
		})
	}
	// The API refuses to delete a Droplet that it is creating. A lock that never ends must not keep it for ever.
	if d.Status == statusNew && d.Locked && p.age(d) < tagDeadline {
		if unlocked, err := await(func() bool { return !d.Locked }); !unlocked {
			return cmp.Or(err, providerkit.Transientf("Droplet %d cannot be deleted until it has been created", number))
		}
	}
	if d != nil {
		mayWork, sendErr := p.sendDelete(ctx, number)
		if !mayWork {
			return sendErr
		}
		if gone, err := await(func() bool { return false }); !gone {
			return cmp.Or(sendErr, err, providerkit.Transientf("Droplet %d is still being deleted", number))
		}
	}
	return p.deleteTags(ctx, tags)
}

// sendDelete sends nothing if it has done so recently. mayWork reports whether the Droplet is worth waiting
// for, as it is after a lost response.
func (p *Provider) sendDelete(ctx context.Context, number int) (mayWork bool, _ error) {
	if sent, ok := p.deletes.Get(p.now(), number); ok && p.now().Sub(sent) < resendInterval {
		return true, nil
	}
	_, err := p.client.Droplets.Delete(ctx, number)
	if cloudapi.NotSent(err) || errors.Is(err, cloudapi.ErrThrottled) || classify(err) == providers.ErrPermanent {
		return false, err
	}
	p.deletes.Put(p.now(), number, p.now(), failureTTL)
	return true, ignoreNotFound(err)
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
