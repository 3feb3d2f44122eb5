package gcp

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
)

// diagnoseNetwork checks that an instance could be attached to the network in each of the zones.
//
// If a subnetwork is set, the network is not read. The subnetwork names it, and on a Shared VPC the worker's
// permissions may end at the subnetwork.
func (p *Provider) diagnoseNetwork(ctx context.Context, zones []string) (findings []providers.Finding) {
	if p.settings.Subnetwork == "" {
		return []providers.Finding{p.diagnoseAutomaticSubnetworks(ctx)}
	}
	if len(zones) == 0 {
		return []providers.Finding{{
			Subject: subjectNetwork, Result: providers.FindingUnknown,
			Message: "the subnetwork was not checked, because its region is not known", Fix: "fix the zones first",
		}}
	}

	var regions []string
	for _, zone := range zones {
		if region := regionOf(zone); !slices.Contains(regions, region) {
			regions = append(regions, region)
			findings = append(findings, p.diagnoseSubnetwork(ctx, region))
		}
	}
	return findings
}

// diagnoseAutomaticSubnetworks checks that the network exists, and chooses each instance's subnetwork itself.
func (p *Provider) diagnoseAutomaticSubnetworks(ctx context.Context) providers.Finding {
	project := p.settings.networkProject()
	name := lastSegment(p.settings.Network)
	network, err := p.api.getNetwork(ctx, project, name)
	switch {
	case isMissing(err, "global/networks/"+name):
		return failed(subjectNetwork, fmt.Sprintf("the project %s has no network %s", project, name),
			`create it, or set network to one that "gcloud compute networks list" shows`)
	case err != nil:
		return unread(subjectNetwork, err, "compute.networks.get", "networks list")
	}

	// A legacy network has one range, and no subnetworks.
	isLegacy := network.GetIPv4Range() != ""
	if !network.GetAutoCreateSubnetworks() && !isLegacy {
		return failed(subjectNetwork, name+" is in custom mode, so it needs a subnetwork",
			`set subnetwork to one that "gcloud compute networks subnets list" shows`)
	}
	return diagnosis.Pass(subjectNetwork, name+" exists")
}

func (p *Provider) diagnoseSubnetwork(ctx context.Context, region string) providers.Finding {
	const fix = `change subnetwork or zones; "gcloud compute networks subnets list" shows the subnetworks of each region`
	path, _ := subnetworkPath(p.settings.networkProject(), p.settings.Subnetwork, region) // validated by checkNames
	name := lastSegment(path)
	inRegion := "regions/" + region + "/subnetworks/" + name
	if !strings.HasSuffix(path, "/"+inRegion) {
		return failed(subjectNetwork, fmt.Sprintf("instances go to %s, but the subnetwork is %s", region, path), fix)
	}

	subnetwork, err := p.api.getSubnetwork(ctx, projectOf(path, ""), region, name)
	switch {
	case isMissing(err, inRegion):
		return failed(subjectNetwork, fmt.Sprintf("%s has no subnetwork %s", region, name), fix)
	case err != nil:
		return unread(subjectNetwork, err, "compute.subnetworks.get", "networks subnets list")
	}

	network := lastSegment(p.settings.Network)
	if actual := lastSegment(subnetwork.GetNetwork()); actual != network {
		return failed(subjectNetwork,
			fmt.Sprintf("the subnetwork %s in %s belongs to the network %s, not to %s", name, region, actual, network),
			"change network or subnetwork")
	}
	return diagnosis.Pass(subjectNetwork, fmt.Sprintf("%s has the subnetwork %s in %s", network, name, region))
}
