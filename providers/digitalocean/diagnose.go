package digitalocean

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/digitalocean/godo"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
)

const fixToken = "In the control panel, under API, generate a token with the scopes in " +
	`"egressfleet help providers digitalocean-scopes", and save it in credentialsFile.`

// Diagnose reports whether the team could run plan. It creates and changes nothing.
func (p *Provider) Diagnose(ctx context.Context, plan providers.Plan) []providers.Finding {
	u, err := p.usage(ctx)
	if err != nil { // every other request would fail alike
		f := unchecked("credentials", err)
		if checkReason(err) != cloudapi.ReasonRateLimited {
			f.Result = providers.FindingFailed
		}
		return []providers.Finding{f}
	}
	if u.Status == statusLocked { // its refusals would look like missing scopes
		return []providers.Finding{diagnoseAccount(u)}
	}
	return slices.Concat(
		[]providers.Finding{diagnoseAccount(u), p.diagnoseScopes(ctx)},
		p.diagnosePlacement(ctx, plan.Placement), p.diagnoseNamed(ctx),
		[]providers.Finding{p.diagnoseQuota(ctx, u, plan.Instances)},
	)
}

// unchecked is the finding for a subject whose request failed.
func unchecked(subject string, err error) providers.Finding {
	if reason := checkReason(err); reason == providers.ReasonUnauthorized || reason == providers.ReasonForbidden {
		return diagnosis.New(subject, providers.FindingFailed, err.Error(), fixToken)
	}
	return diagnosis.New(subject, providers.FindingUnknown, "could not be checked: "+err.Error(),
		"Run doctor again in a minute. If this persists, check this machine's connection, the setting endpoint "+
			"and https://status.digitalocean.com.")
}

func diagnoseAccount(u usage) providers.Finding {
	const subject, fix = "credentials", "See the control panel, or ask DigitalOcean's support."
	message := fmt.Sprintf("the account has the status %q: %s", u.Status, u.StatusMessage)
	switch u.Status {
	case statusActive:
		return diagnosis.Pass(subject, "DigitalOcean accepts the token")
	case statusLocked:
		return diagnosis.New(subject, providers.FindingFailed, message, fix)
	default:
		return diagnosis.New(subject, providers.FindingWarning, message, fix)
	}
}

// diagnosePlacement checks the regions, size and image that Create would try.
func (p *Provider) diagnosePlacement(ctx context.Context, want providers.Placement) (findings []providers.Finding) {
	const replace = `Use a size and regions that "doctl compute size list -o json" shows together.`
	at, err := p.settings.resolvePlacement(want)
	if err != nil {
		return []providers.Finding{
			diagnosis.New("placement", providers.FindingFailed, err.Error(),
				"Change the Pool's placement or the provider's regions."),
		}
	}

	subject := "machine type " + at.size
	sizes, err := p.allSizes(ctx)
	i := slices.IndexFunc(sizes, func(s godo.Size) bool { return s.Slug == at.size && s.Available })
	switch {
	case err != nil:
		return []providers.Finding{unchecked(subject, err)}
	case i < 0:
		return []providers.Finding{diagnosis.New(subject, providers.FindingFailed, "is not offered to this team", replace)}
	}

	offers := func(region string) bool { return slices.Contains(sizes[i].Regions, region) }
	result := providers.FindingFailed
	if slices.ContainsFunc(at.regions, offers) {
		result = providers.FindingWarning // Create goes on to another region
	}
	for _, region := range at.regions {
		f := diagnosis.Pass("region "+region, "offers "+at.size)
		if !offers(region) {
			message := fmt.Sprintf("does not exist or does not offer %s; these do: %s", at.size,
				strings.Join(sizes[i].Regions, ", "))
			f = diagnosis.New(f.Subject, result, message, replace)
		}
		findings = append(findings, f)
	}
	return append(findings, p.diagnoseImage(ctx, at, sizes[i]))
}

func (p *Provider) diagnoseImage(ctx context.Context, at placement, size godo.Size) providers.Finding {
	const replace = `Use an image that "doctl compute image list --public" or "list-user" shows for these regions.`
	subject := "image " + at.image
	image, _, err := p.client.Images.GetBySlug(ctx, at.image) // the route also takes an ID
	lacks := func(region string) bool { return !slices.Contains(image.Regions, region) }
	switch {
	case ignoreNotFound(err) != nil:
		return unchecked(subject, err)
	case image == nil:
		return diagnosis.New(subject, providers.FindingFailed, "does not exist", replace)
	case image.MinDiskSize > size.Disk:
		return diagnosis.New(subject, providers.FindingFailed,
			fmt.Sprintf("needs a disk of %d GB, but %s has %d", image.MinDiskSize, size.Slug, size.Disk), replace)
	case slices.ContainsFunc(at.regions, lacks):
		return diagnosis.New(subject, providers.FindingWarning, "is only in "+strings.Join(image.Regions, ", "), replace)
	default:
		return diagnosis.Pass(subject, "exists")
	}
}

// diagnoseNamed looks up the resources that the settings name.
func (p *Provider) diagnoseNamed(ctx context.Context) (findings []providers.Finding) {
	add := func(subject string, err error, ok bool, problem, fix string) {
		switch {
		case err != nil:
			findings = append(findings, unchecked(subject, err))
		case !ok:
			findings = append(findings, diagnosis.New(subject, providers.FindingFailed, problem, fix))
		default:
			findings = append(findings, diagnosis.Pass(subject, "exists"))
		}
	}
	for _, tag := range p.settings.FirewallTags {
		firewalls, _, err := allPages(ctx, p.client.Firewalls.List)
		add("firewall for tag "+tag, err, selects(firewalls, tag), "does not exist",
			"Add the tag to a firewall, or remove it from firewallTags.")
	}
	if len(p.settings.SSHKeys) == 0 {
		return findings
	}
	all, err := p.listKeys(ctx)
	for _, name := range p.settings.SSHKeys {
		keys := keysNamed(all, name)
		add("SSH key "+name, err, len(keys) == 1, fmt.Sprintf("the team has %d keys of that name", len(keys)),
			"Add or rename a key in the control panel, or remove it from sshKeys.")
	}
	return findings
}

func (p *Provider) diagnoseQuota(ctx context.Context, u usage, planned int) providers.Finding {
	const subject = "quota"
	droplets, err := p.listDroplets(ctx)
	if err != nil {
		return unchecked(subject, err)
	}
	others := len(slices.DeleteFunc(slices.Clone(droplets), p.owns))
	needed := max(others+planned, len(droplets))
	message := fmt.Sprintf("the team may have %d Droplets; it has %d and needs up to %d",
		u.DropletLimit, len(droplets), needed)
	if needed > u.DropletLimit {
		return diagnosis.New(subject, providers.FindingFailed, message,
			"Request a higher Droplet limit in the control panel, or lower the Pool's replicas or maxSurge.")
	}
	return diagnosis.Pass(subject, message)
}
