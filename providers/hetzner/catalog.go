package hetzner

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
)

const (
	serverTypesTTL = time.Hour
	imageTTL       = time.Minute // a snapshot that is being made soon becomes usable
)

// serverType returns the named type, or nil if Hetzner has none.
func (p *Provider) serverType(ctx context.Context, name string) (*hcloud.ServerType, error) {
	all, err := p.serverTypes.Load(ctx, p.now, struct{}{}, serverTypesTTL, func() ([]*hcloud.ServerType, error) {
		return allPages(func(opts hcloud.ListOpts) ([]*hcloud.ServerType, *hcloud.Response, error) {
			return p.client.ServerType.List(ctx, hcloud.ServerTypeListOpts{ListOpts: opts})
		})
	})
	if i := slices.IndexFunc(all, func(t *hcloud.ServerType) bool { return t.Name == name }); i >= 0 {
		return all[i], nil
	}
	return nil, err
}

// listing returns a type's entry for a location, and whether the type is sold there. It ignores
// Available, which users have seen false for creates that succeeded and true for ones that failed.
func (p *Provider) listing(t *hcloud.ServerType, location string) (_ hcloud.ServerTypeLocation, offered bool) {
	for _, l := range t.Locations {
		if l.Location != nil && l.Location.Name == location {
			return l, !p.withdrawn(l)
		}
	}
	return hcloud.ServerTypeLocation{}, false
}

func (p *Provider) withdrawn(d hcloud.Deprecatable) bool {
	return d.IsDeprecated() && !p.now().Before(d.UnavailableAfter())
}

// imageVariants returns the images that a name or an ID stands for. A system image has one for each
// architecture, and Hetzner picks that of the server's type. A snapshot has only its own.
func (p *Provider) imageVariants(ctx context.Context, reference string) ([]*hcloud.Image, error) {
	return p.images.Load(ctx, p.now, reference, imageTTL, func() ([]*hcloud.Image, error) {
		id, err := strconv.ParseInt(reference, 10, 64)
		if err != nil {
			return allPages(func(opts hcloud.ListOpts) ([]*hcloud.Image, *hcloud.Response, error) {
				return p.client.Image.List(ctx, hcloud.ImageListOpts{ListOpts: opts, Name: reference, IncludeDeprecated: true})
			})
		}
		switch image, _, err := p.client.Image.GetByID(ctx, id); {
		case err != nil || image == nil:
			return nil, err
		case image.ID != id:
			return nil, errNotTheAPI
		default:
			return []*hcloud.Image{image}, nil
		}
	})
}

// imageFor returns the variant that a server of type t boots, or the reason why there is none.
func (p *Provider) imageFor(t *hcloud.ServerType, variants []*hcloud.Image) (_ *hcloud.Image, problem string) {
	i := slices.IndexFunc(variants, func(image *hcloud.Image) bool { return image.Architecture == t.Architecture })
	switch {
	case len(variants) == 0:
		return nil, "does not exist"
	case i < 0:
		return nil, fmt.Sprintf("is for %s, but %s is %s", variants[0].Architecture, t.Name, t.Architecture)
	case p.withdrawn(variants[i]):
		return nil, "was withdrawn on " + variants[i].UnavailableAfter().Format(time.DateOnly)
	case variants[i].Status != hcloud.ImageStatusAvailable:
		return nil, fmt.Sprintf("has the status %.32q", variants[i].Status)
	case variants[i].DiskSize > float32(t.Disk):
		return nil, fmt.Sprintf("needs a disk of %g GB, but %s has %d", variants[i].DiskSize, t.Name, t.Disk)
	}
	return variants[i], ""
}
