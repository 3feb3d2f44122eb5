package providerset

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/keysem"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/upkeep"
)

// tracker knows where the instances of each provider are, and keeps a provider from losing them.
//
// Where there is a previous version to keep, it refuses the edit (edits.go). In two cases there is none. A provider
// reads its credentials for each request, so a token of another account is in use as soon as it is in the file. And a
// worker without a state directory has no last good file at its start. The tracker then suspends the provider: it
// creates, reads and deletes no instance, so its proxies stay as they are, and go on serving.
type tracker struct {
	proxies func(ctx context.Context, provider string) ([]*v1.Proxy, error) // as in Observer
	names   func() []string                                                 // of the providers in service

	verifying keysem.Mutex[string] // by provider, so that many calls wait for one listing

	mu         sync.Mutex
	placements map[string]placement // by provider
}

// placement is what a tracker knows of one provider.
type placement struct {
	// places is where the instances are, as from cloudapi.Placed. It is nil if that is unknown.
	places []string
	// isVerified says that this process has compared places with the instances.
	isVerified bool
	// moved suspends the provider for as long as it has the places of movedTo.
	moved   error
	movedTo []string

	// renamed stops the provider's creates. It means nothing until isNameChecked.
	renamed       error
	isNameChecked bool
}

func (t *tracker) placement(name string) placement {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.placements[name]
}

func (t *tracker) update(name string, change func(*placement)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.placements[name]
	change(&p)
	t.placements[name] = p
}

func (t *tracker) forget(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.placements, name)
}

// suspensions returns the providers that are suspended, and why.
func (t *tracker) suspensions() (names []string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(t.placements)) {
		p := t.placements[name]
		if reason := errors.Join(p.moved, p.renamed); reason != nil {
			names = append(names, name)
			err = errors.Join(err, reason)
		}
	}
	return names, err
}

func (t *tracker) readProxies(ctx context.Context, provider string) ([]*v1.Proxy, error) {
	ctx, cancel := context.WithTimeout(ctx, proxiesTimeout)
	defer cancel()
	return t.proxies(ctx, provider)
}

// tracked is a provider that its tracker can suspend. Listings and checks always pass.
type tracked struct {
	providers.Provider
	name    string
	tracker *tracker
}

func (p *tracked) Unwrap() providers.Provider { return p.Provider }

func (p *tracked) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	err := p.checkPlaces(ctx, false)
	if err == nil {
		err = p.checkName(ctx, false)
	}
	if err != nil {
		return "", p.failure(providers.OpCreate, "", err)
	}
	return p.Provider.Create(ctx, req)
}

func (p *tracked) Get(ctx context.Context, id string) (*providers.Instance, error) {
	if err := p.checkPlaces(ctx, false); err != nil {
		return nil, p.failure(providers.OpGet, id, err)
	}
	return p.Provider.Get(ctx, id)
}

func (p *tracked) Delete(ctx context.Context, id string) error {
	if err := p.checkPlaces(ctx, false); err != nil {
		return p.failure(providers.OpDelete, id, err)
	}
	return p.Provider.Delete(ctx, id)
}

// failure keeps the class of a backend's error, so that a rejected token has its usual effect.
func (p *tracked) failure(op, id string, err error) error {
	return providers.Wrap(providers.ClassOf(err), op, p.name, id, causeOf(err))
}

// checkPlaces returns nil unless the provider's places have changed, and it has not found its instances since. It
// repeats an earlier refusal without asking the backend, unless isRetry.
func (p *tracked) checkPlaces(ctx context.Context, isRetry bool) error {
	places := cloudapi.PlacesOf(p.Provider)
	known := p.tracker.placement(p.name)
	isUnchanged := slices.Equal(places, known.places) && known.moved == nil
	if places == nil || isUnchanged { // without its credentials, the provider reaches no account
		return nil
	}

	release, err := p.tracker.verifying.Lock(ctx, p.name)
	if err != nil {
		return err
	}
	defer release()
	known = p.tracker.placement(p.name)
	if known.moved != nil && slices.Equal(places, known.movedTo) && !isRetry {
		return known.moved
	}

	mayHaveMoved := known.places != nil && !covers(places, known.places)
	if mayHaveMoved {
		hasMoved, err := p.findsNoInstance(ctx)
		if err != nil {
			return err
		}
		if hasMoved {
			moved := fmt.Errorf(`provider %q still has instances, and its new credentials or settings lead to none of them. `+
				`Put the previous ones back, run "egressfleet drain --provider %s --yes", change them again, `+
				`and apply your Pools. %s`, p.name, p.name, lostAccountStep)
			p.tracker.update(p.name, func(known *placement) {
				known.moved = moved
				known.movedTo = places
			})
			return moved
		}
	}
	p.tracker.update(p.name, func(known *placement) {
		known.places = places
		known.isVerified = known.isVerified || mayHaveMoved
		known.moved = nil
	})
	return nil
}

// findsNoInstance reports whether the provider's proxies have instances, and it finds none of them. One that it finds
// shows that the account is the same. The others may then be lost, and the previous credentials are not there to ask.
func (p *tracked) findsNoInstance(ctx context.Context) (bool, error) {
	proxies, err := p.tracker.readProxies(ctx, p.name)
	if err != nil {
		return false, fmt.Errorf("cannot check the new credentials against the proxies: %w", err)
	}
	instances := InstancesOf(proxies)
	if len(instances) == 0 {
		return false, nil
	}

	ctx, cancel := context.WithTimeout(upkeep.Skip(ctx), backendTimeout)
	defer cancel()
	listing, err := inventory(ctx, p.Provider)
	if err != nil {
		return false, err
	}
	isListed := func(i providers.Instance) bool { return slices.ContainsFunc(listing.Instances, sameAs(i)) }
	if slices.ContainsFunc(instances, isListed) {
		return false, nil
	}
	_, err = p.Provider.Get(ctx, instances[0].ID) // as in checkFound
	if providers.ClassOf(err) == providers.ErrNotFound || providers.IsCreateFailed(err) {
		return true, nil
	}
	return false, err
}

// checkName returns an error if the provider lists an instance whose proxy names a provider that is not configured. It
// has then been renamed while no worker remembered the file, and its creates would double the fleet.
//
// A failure to find out stops nothing, because it would stop the first create of every worker. Once the provider has
// passed, admit keeps it that way.
func (p *tracked) checkName(ctx context.Context, isRetry bool) error {
	known := p.tracker.placement(p.name)
	needsCheck := !known.isNameChecked || (isRetry && known.renamed != nil)
	if !needsCheck {
		return known.renamed
	}
	former, err := p.formerName(ctx)
	if err != nil {
		return known.renamed
	}

	var renamed error
	if former != "" {
		renamed = fmt.Errorf(`provider %q still has instances, and has been renamed to %q. `+
			`Undo the edit, run "egressfleet drain --provider %s --yes", edit again, and apply your Pools`,
			former, p.name, former)
	}
	p.tracker.update(p.name, func(known *placement) {
		known.renamed = renamed
		known.isNameChecked = true
	})
	return renamed
}

// formerName returns the name under which proxies know the provider, or "" if they know it by no other.
func (p *tracked) formerName(ctx context.Context) (string, error) {
	proxies, err := p.tracker.readProxies(ctx, "")
	if err != nil {
		return "", err
	}
	configured := p.tracker.names()
	formerNames := map[string]string{} // by UID
	for _, proxy := range proxies {
		if proxy.Status.ProviderID != "" && !slices.Contains(configured, proxy.Spec.Provider) {
			formerNames[proxy.Metadata.UID] = proxy.Spec.Provider
		}
	}
	if len(formerNames) == 0 {
		return "", nil
	}

	ctx, cancel := context.WithTimeout(upkeep.Skip(ctx), backendTimeout)
	defer cancel()
	listing, err := inventory(ctx, p.Provider)
	for _, instance := range listing.Instances {
		if former, ok := formerNames[instance.UID]; ok {
			return former, nil
		}
	}
	return "", err
}
