package hetzner

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
)

// diagnosePlacement checks the locations, server types and image that Create would try.
func (p *Provider) diagnosePlacement(ctx context.Context, requested providers.Placement) []providers.Finding {
	const subject = "placement"
	known, err := p.allLocations(ctx)
	if err != nil {
		return []providers.Finding{unchecked(subject, err)}
	}

	var locations []string
	want, err := p.settings.resolvePlacement(requested)
	if err == nil {
		locations, err = p.locationsFor(ctx, "", want.Placement) // from the cache that known filled
	}
	if err != nil {
		return []providers.Finding{diagnosis.New(subject, providers.FindingFailed, err.Error(),
			"Change the Pool's placement or the provider's locations.")}
	}

	types := make([]*hcloud.ServerType, len(want.machineTypes))
	for i, name := range want.machineTypes {
		if types[i], err = p.serverType(ctx, name); err != nil {
			return append(p.diagnoseLocations(known, locations, nil), unchecked("machine type", err))
		}
	}
	existing := slices.DeleteFunc(slices.Clone(types), func(t *hcloud.ServerType) bool { return t == nil })
	offered := slices.DeleteFunc(existing, func(t *hcloud.ServerType) bool { return len(p.listings(t, locations)) == 0 })

	findings := p.diagnoseLocations(known, locations, offered)
	for i, name := range want.machineTypes {
		f := p.diagnoseType(name, types[i], locations)
		if f.Result == providers.FindingFailed && len(offered) > 0 {
			f.Result = providers.FindingWarning // Create goes on to another type
		}
		findings = append(findings, f)
	}
	return append(findings, p.diagnoseImage(ctx, want.Image, offered))
}

// listings returns a type's entries for those of locations where it is sold.
func (p *Provider) listings(t *hcloud.ServerType, locations []string) (all []hcloud.ServerTypeLocation) {
	for _, location := range locations {
		if l, offered := p.listing(t, location); offered {
			all = append(all, l)
		}
	}
	return all
}

// diagnoseLocations compares each location with the types that are offered in at least one.
func (p *Provider) diagnoseLocations(
	known []*hcloud.Location, locations []string, offered []*hcloud.ServerType,
) (findings []providers.Finding) {
	var names []string
	for _, l := range known {
		names = append(names, l.Name)
	}
	slices.Sort(names)
	for _, name := range locations {
		subject := "location " + name
		sellsHere := func(t *hcloud.ServerType) bool { return len(p.listings(t, []string{name})) > 0 }
		switch {
		case !slices.Contains(names, name):
			findings = append(findings, diagnosis.New(subject, providers.FindingFailed, "does not exist",
				"In locations and placement.zone, use "+strings.Join(names, ", ")+"."))
		case len(offered) > 0 && !slices.ContainsFunc(offered, sellsHere):
			findings = append(findings, diagnosis.New(subject, providers.FindingWarning, "has none of the machine types",
				"Remove it from locations, or add one of its types to fallbackMachineTypes."))
		default:
			findings = append(findings, diagnosis.Pass(subject, "exists"))
		}
	}
	return findings
}

// diagnoseType never fails a type for its stock, because only a create proves that.
func (p *Provider) diagnoseType(name string, t *hcloud.ServerType, locations []string) providers.Finding {
	const replace = `Replace it with a type that "hcloud server-type list" shows for these locations.`
	subject := "machine type " + name
	if t == nil {
		return diagnosis.New(subject, providers.FindingFailed, "does not exist", replace)
	}

	listings := p.listings(t, locations)
	var sold, deprecated []string
	for _, l := range listings {
		sold = append(sold, l.Location.Name)
		if l.IsDeprecated() {
			deprecated = append(deprecated, l.Location.Name+" on "+l.UnavailableAfter().Format(time.DateOnly))
		}
	}

	switch {
	case len(listings) == 0:
		return diagnosis.New(subject, providers.FindingFailed,
			"is not, or no longer, offered in "+strings.Join(locations, ", "), replace)
	case len(deprecated) > 0:
		return diagnosis.New(subject, providers.FindingWarning,
			"will be withdrawn from "+strings.Join(deprecated, ", "), replace)
	case !slices.ContainsFunc(listings, func(l hcloud.ServerTypeLocation) bool { return l.Available }):
		return diagnosis.New(subject, providers.FindingWarning,
			"may be sold out: Hetzner marks it unavailable in "+strings.Join(sold, ", ")+", which is not always true",
			`Keep another type in fallbackMachineTypes, and placement.machineType empty. "egressfleet doctor --create" `+
				"shows whether a server can be created.")
	default:
		return diagnosis.Pass(subject,
			"is offered in "+strings.Join(sold, ", ")+"; only a create shows whether it is in stock")
	}
}

func (p *Provider) diagnoseImage(
	ctx context.Context, reference string, offered []*hcloud.ServerType,
) providers.Finding {
	const replace = `Use an image that "hcloud image list" shows for the architecture of every machine type.`
	subject := "image " + reference
	variants, err := p.imageVariants(ctx, reference)
	if err != nil {
		return unchecked(subject, err)
	}
	if len(variants) == 0 {
		return diagnosis.New(subject, providers.FindingFailed, "does not exist", replace)
	}

	var problems []string
	result := providers.FindingFailed
	for _, t := range offered {
		image, problem := p.imageFor(t, variants)
		if image != nil {
			result = providers.FindingWarning
			if image.IsDeprecated() {
				problem = fmt.Sprint("will be withdrawn on ", image.UnavailableAfter().Format(time.DateOnly))
			}
		}
		if problem != "" && !slices.Contains(problems, problem) {
			problems = append(problems, problem)
		}
	}

	if len(problems) > 0 {
		return diagnosis.New(subject, result, strings.Join(problems, "; "), replace)
	}
	return diagnosis.Pass(subject, "exists")
}
