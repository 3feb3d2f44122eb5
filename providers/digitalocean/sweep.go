package digitalocean

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

const (
	// sweepInterval limits the requests that listings add while Droplets exist.
	sweepInterval = time.Minute
	// sweepTimeout keeps a backlog from failing the listing. The next sweep goes on with it.
	sweepTimeout = 30 * time.Second
	// intentGrace is how long a sweep leaves an intent alone. It outlasts tagDeadline, so that a Droplet
	// without tags is deleted before its intent.
	intentGrace = 2 * tagDeadline
)

// maintain sweeps if that is due, or if the installation seems to have no Droplet.
//
// Most failures leave the listing reliable, and are only logged. But an empty one proves nothing unless the
// tags can be read: a create may be under way, or the token may lack tag:read and see no marks at all.
func (p *Provider) maintain(ctx context.Context, idle bool) error {
	if _, recent := p.swept.Get(p.now(), struct{}{}); recent && !idle {
		return nil
	}
	p.swept.Put(p.now(), struct{}{}, struct{}{}, sweepInterval)
	limited, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	tags, err := p.listTags(limited)
	if err != nil && idle {
		return err
	}
	if upkeep.IsSkipped(ctx) {
		p.noteIntents(tags)
		return nil
	}
	if err == nil {
		var keyUnused bool
		keyUnused, err = p.sweep(limited, tags, intentGrace)
		if keyUnused {
			err = cmp.Or(err, p.sweepKeys(limited))
		}
	}
	if err != nil && limited.Err() == nil {
		p.reporter.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "digitalocean could not update its firewalls, tags or SSH key",
			slog.String("error", sanitize(err, nil).Error()))
	}
	return nil
}

// knownIntents returns, by name, when each intent of the latest sweep was first seen. Tags have no timestamp.
func (p *Provider) knownIntents() map[string]time.Time {
	if intents := p.intents.Load(); intents != nil {
		return *intents
	}
	return nil
}

func (p *Provider) noteIntents(tags []string) map[string]time.Time {
	earlier, intents := p.knownIntents(), map[string]time.Time{}
	for _, tag := range tags {
		if t, _ := parseTag(tag); t.isIntent && t.installation == p.installation {
			intents[t.name] = cmp.Or(earlier[t.name], p.now())
		}
	}
	p.intents.Store(&intents)
	return intents
}

// sweep updates the managed firewalls, and deletes what interrupted calls have left and what no Droplet uses.
// It leaves the managed SSH key to its caller, and reports whether that is unused.
//
// The API deletes a firewall or tag even if it is in use, so the order of the two listings matters. A
// create has an intent from before its POST until its Droplet has tags. Having read the tags first therefore
// shows every create that has begun, by its intent or by its Droplet.
func (p *Provider) sweep(ctx context.Context, tags []string, grace time.Duration) (keyUnused bool, _ error) {
	intents := p.noteIntents(tags)
	droplets, err := p.listDroplets(ctx)
	if err != nil {
		return false, err
	}
	creating, intentErr := p.sweepIntents(ctx, intents, droplets, grace)
	sharedErr := p.sweepShared(ctx, tags, droplets, creating)
	if errors.Is(sharedErr, providers.ErrSourceRangesUnknown) { // "down" needs no address
		sharedErr = nil
	}
	unused := slices.Concat(slices.Collect(maps.Values(p.unusedMarks(tags, droplets)))...)
	keyUnused = !creating && !slices.ContainsFunc(droplets, p.owns)
	return keyUnused, cmp.Or(intentErr, sharedErr, p.deleteTags(ctx, unused))
}

// sweepIntents deletes the intents that have outlived grace, with any Droplet of theirs that never got
// its tags. It reports whether others are left.
func (p *Provider) sweepIntents(
	ctx context.Context, intents map[string]time.Time, droplets []godo.Droplet, grace time.Duration,
) (creating bool, err error) {
	for name, since := range intents {
		i := slices.IndexFunc(droplets, func(d godo.Droplet) bool { return d.Name == name && !marksOf(d.Tags).complete })
		switch stale := p.now().Sub(since) >= grace; {
		case i >= 0 && p.age(&droplets[i]) > tagDeadline:
			creating, err = true, cmp.Or(err, p.destroy(ctx, &droplets[i]))
		case i >= 0 || !stale:
			creating = true
		default:
			err = cmp.Or(err, p.deleteTag(ctx, intentTag(p.installation, name)))
		}
	}
	return creating, err
}

// unusedMarks returns the installation's mark tags that no Droplet has or is about to get, by name. tags
// must have been read before droplets.
func (p *Provider) unusedMarks(tags []string, droplets []godo.Droplet) map[string][]string {
	used, pending := map[string]bool{}, map[string]bool{}
	for _, d := range droplets {
		m := marksOf(d.Tags)
		pending[d.Name] = pending[d.Name] || !m.complete
		for _, tag := range m.tags {
			used[tag] = true
		}
	}
	unused := map[string][]string{}
	for _, tag := range tags {
		t, _ := parseTag(tag)
		if t.installation == p.installation && !t.isIntent && !used[tag] && !pending[t.name] &&
			!slices.Contains(tags, intentTag(p.installation, t.name)) {
			unused[t.name] = append(unused[t.name], tag)
		}
	}
	return unused
}

// sweepShared also deletes an unused firewall of the installation's other providers, which may have been
// renamed or removed.
func (p *Provider) sweepShared(ctx context.Context, tags []string, droplets []godo.Droplet, creating bool) error {
	// quiet reports whether no create is under way, or has begun since the listings. It is called as late as
	// possible. For a create in the moment that remains, see checkProtection.
	quiet := sync.OnceValue(func() bool { return !creating && p.nothingBegan(ctx, tags) })
	inUse := func(tag string) bool {
		return slices.ContainsFunc(droplets, func(d godo.Droplet) bool { return slices.Contains(d.Tags, tag) }) || !quiet()
	}
	return p.withFirewalls(ctx, func(firewalls []godo.Firewall) (err error) {
		for _, f := range firewalls {
			if p.ownsFirewall(f.Name) && !inUse(f.Name) {
				_, deleteErr := p.client.Firewalls.Delete(ctx, f.ID)
				err = cmp.Or(err, ignoreNotFound(deleteErr))
			}
		}
		for _, tag := range slices.DeleteFunc(slices.Clone(tags), func(tag string) bool { return !p.ownsFirewall(tag) }) {
			if inUse(tag) {
				err = cmp.Or(err, p.syncIfOwn(ctx, firewalls, tag))
			} else {
				err = cmp.Or(err, p.deleteTag(ctx, tag))
			}
		}
		return err
	})
}

// nothingBegan reports whether the installation has no intent, and no marks other than those in earlier.
func (p *Provider) nothingBegan(ctx context.Context, earlier []string) bool {
	current, err := p.listTags(ctx)
	return err == nil && !slices.ContainsFunc(current, func(tag string) bool {
		t, _ := parseTag(tag)
		return t.installation == p.installation && (t.isIntent || !slices.Contains(earlier, tag))
	})
}

// PruneShared deletes the firewalls, tags and SSH key that are unused, and names what is left.
func (p *Provider) PruneShared(ctx context.Context) (names []string, _ error) {
	var keyUnused bool
	for range 2 { // the first sweep's intents keep it from deleting their mark tags
		tags, err := p.listTags(ctx)
		if err == nil {
			keyUnused, err = p.sweep(ctx, tags, 0)
		}
		if err != nil {
			return nil, err
		}
	}

	tags, tagsErr := p.listTags(ctx)
	for _, tag := range tags {
		t, _ := parseTag(tag)
		ownIntent := t.isIntent && t.installation == p.installation
		if ownIntent || p.ownsFirewall(tag) {
			names = append(names, "tag "+tag)
		}
	}

	firewalls, _, firewallsErr := allPages(ctx, p.client.Firewalls.List)
	for _, f := range firewalls {
		if p.ownsFirewall(f.Name) {
			names = append(names, "firewall "+f.Name)
		}
	}

	keys, keysErr := p.listKeys(ctx)
	keys = keysNamed(keys, p.keyName())
	if keysErr == nil && keyUnused {
		keys, keysErr = p.deleteKeys(ctx, keys)
	}
	for _, key := range keys {
		names = append(names, "SSH key "+key.Name)
	}
	return names, cmp.Or(tagsErr, firewallsErr, keysErr)
}
