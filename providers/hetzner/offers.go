package hetzner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	// refusalTTL is how long a refused offer is skipped. A large Pool would otherwise spend the
	// request budget on rejected creates.
	refusalTTL = time.Minute
	// demotionTTL is how long an offer is tried last after it ran out of capacity during a boot. It
	// spans the workflow's pauses between attempts, so that these get as far as a fallback type.
	demotionTTL = time.Hour
)

// offer is one way to create a server.
type offer struct{ machineType, location, image string }

// refusal is a rejection that concerns one offer, so that another may succeed.
type refusal struct {
	error
	soldOut bool // it passes without a change of settings
}

// unexplained is a rejection of a create's input that neither its type nor its image accounts for.
// A firewall or key may have been deleted.
type unexplained struct{ error }

func (e unexplained) Unwrap() error { return e.error }

// offersFor returns the offers for a placement in order of preference: a type in every location
// before the next type, which usually costs more.
func (p *Provider) offersFor(ctx context.Context, name string, want placement) ([]offer, error) {
	locations, err := p.locationsFor(ctx, name, want.Placement)
	var preferred, demoted []offer
	for _, machineType := range want.machineTypes {
		for _, location := range locations {
			o := offer{machineType, location, want.Image}
			if _, ok := p.demoted.Get(p.now(), o); ok {
				demoted = append(demoted, o)
			} else {
				preferred = append(preferred, o)
			}
		}
	}
	return slices.Concat(preferred, demoted), err
}

// demote records that a server which this provider created found no capacity after it was accepted.
func (p *Provider) demote(number int64) {
	if o, ok := p.accepted.Get(p.now(), number); ok {
		p.demoted.Put(p.now(), o, struct{}{}, demotionTTL)
	}
}

// place tries each offer until the API accepts one.
func (p *Provider) place(
	ctx context.Context, req providers.CreateRequest, offers []offer, with attachments,
) (*hcloud.Server, error) {
	refusals := make([]refusal, len(offers))
	for i, o := range offers {
		var recent bool
		if refusals[i], recent = p.refusals.Get(p.now(), o); recent {
			continue
		}
		server, err := p.post(ctx, req, o, with)
		if err == nil {
			p.accepted.Put(p.now(), server.ID, o, bootTime)
			return server, nil
		}
		if err = p.explainRejection(ctx, o, err); !errors.As(err, &refusals[i]) {
			return nil, err
		}
		p.refusals.Put(p.now(), o, refusals[i], refusalTTL)
	}
	return nil, allRefused(offers, refusals)
}

func soldOut(err error) bool {
	return hcloud.IsError(err, hcloud.ErrorCodeResourceUnavailable, hcloud.ErrorCodePlacementError)
}

// explainRejection returns a refusal if the failure of a create is particular to o.
func (p *Provider) explainRejection(ctx context.Context, o offer, rejection error) error {
	located := fmt.Errorf("%s in %s: %w", o.machineType, o.location, rejection)
	switch code := codeOf(rejection); {
	case soldOut(rejection):
		return refusal{rejection, true}
	case code == hcloud.ErrorCodeResourceLimitExceeded:
		return fmt.Errorf("%w; the limit covers all projects of the account, see Limits in the Hetzner Console", located)
	case code == hcloud.ErrorCodeInvalidInput && strings.Contains(rejection.Error(), "location"):
		// Users report "unsupported location for server type" during shortages too. Only the catalog
		// shows that it will not pass.
		t, err := p.serverType(ctx, o.machineType)
		offered := err != nil
		if t != nil {
			_, offered = p.listing(t, o.location)
		}
		return refusal{rejection, offered}
	case hcloud.IsError(rejection, hcloud.ErrorCodeNotFound, hcloud.ErrorCodeInvalidInput,
		hcloud.ErrorCodeInvalidServerType):
		// The API reference does not say which of these reports a resource that does not exist.
		if err := p.checkCatalog(ctx, o); err != nil {
			return err
		}
		return unexplained{located}
	default:
		return located
	}
}

// checkCatalog returns a refusal if o's type does not exist or cannot boot its image.
func (p *Provider) checkCatalog(ctx context.Context, o offer) error {
	t, err := p.serverType(ctx, o.machineType)
	if err != nil {
		return err
	}
	if t == nil {
		return refusal{error: errors.New("the server type does not exist")}
	}
	variants, err := p.imageVariants(ctx, o.image)
	if err != nil {
		return err
	}
	if _, problem := p.imageFor(t, variants); problem != "" {
		return refusal{error: fmt.Errorf("image %q %s", o.image, problem)}
	}
	return nil
}

// allRefused reports each distinct refusal once. It is Permanent only if no offer can return.
func allRefused(offers []offer, refusals []refusal) error {
	type cause struct{ machineType, message string }
	var causes []cause
	locations := map[cause][]string{}
	for i, o := range offers {
		c := cause{o.machineType, refusals[i].Error()}
		if locations[c] == nil {
			causes = append(causes, c)
		}
		locations[c] = append(locations[c], o.location)
	}
	parts := make([]string, len(causes))
	for i, c := range causes {
		slices.Sort(locations[c])
		parts[i] = fmt.Sprintf("%s in %s: %s", c.machineType, strings.Join(locations[c], ", "), c.message)
	}
	text := providerkit.Truncate(strings.Join(parts, "; "))
	if slices.ContainsFunc(refusals, func(r refusal) bool { return r.soldOut }) {
		return providerkit.Quotaf("sold out: %s; wait, add to the provider's locations, or add to its "+
			"fallbackMachineTypes and leave placement.machineType empty", text)
	}
	return providerkit.Permanentf("%s; choose another machine type, location or image", text)
}
