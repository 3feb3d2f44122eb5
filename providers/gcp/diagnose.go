package gcp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/googleapi"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
)

// Subjects of findings.
const (
	subjectZones   = "zones"
	subjectMachine = "machine type"
	subjectImage   = "image"
	subjectNetwork = "network"
	subjectQuota   = "quota"
)

// Diagnose reports what Check cannot know without a plan: whether the placement has zones, whether the network
// reaches them, whether they offer the machine type, whether the image suits it, and whether the quotas hold the
// instances.
func (p *Provider) Diagnose(ctx context.Context, plan providers.Plan) []providers.Finding {
	zones, finding := p.diagnoseZones(ctx, plan.Placement)
	findings := append([]providers.Finding{finding}, p.diagnoseNetwork(ctx, zones)...)
	if len(zones) == 0 {
		return append(findings, p.diagnoseImage(ctx, plan.Placement, nil))
	}
	name := cmp.Or(plan.Placement.MachineType, p.settings.MachineType)
	machine, offered, finding := p.diagnoseMachine(ctx, name, zones)
	findings = append(findings, finding, p.diagnoseImage(ctx, plan.Placement, machine))
	if len(offered) > 0 {
		zones = offered
	}
	return append(findings, p.diagnoseQuota(ctx, plan.Instances, name, machine, zones)...)
}

func failed(subject, message, fix string) providers.Finding {
	return providers.Finding{Subject: subject, Result: providers.FindingFailed, Message: message, Fix: fix}
}

// unread is the finding for a read that failed. permission is the one that the read needs, and
// command makes the same read with gcloud.
func unread(subject string, err error, permission, command string) providers.Finding {
	fix := fmt.Sprintf("try again, or look with %q", "gcloud compute "+command)
	if checkReason(err) == providers.ReasonForbidden {
		// Google also answers 403 if billing or the API is disabled, so only the message tells.
		fix = "fix what Google's message names, such as disabled billing or a disabled API"
		if strings.Contains(err.Error(), " permission") {
			fix = fmt.Sprintf("grant %s, or look with %q", permission, "gcloud compute "+command)
		}
	}
	return providers.Finding{Subject: subject, Result: providers.FindingUnknown, Message: err.Error(), Fix: fix}
}

// isMissing reports whether err is a 404 that names the resource at path, rather than its project.
func isMissing(err error, path string) bool {
	return err != nil && classify(err, callInfo{providers.OpGet, path}) == providers.ErrNotFound
}

// isAPIError reports whether err is a response with that status, whose message contains text.
func isAPIError(err error, status int, text string) bool {
	e, ok := errors.AsType[*googleapi.Error](err)
	return ok && e.Code == status && strings.Contains(e.Message, text)
}

// diagnoseZones returns the zones that Create would choose from.
func (p *Provider) diagnoseZones(ctx context.Context, place providers.Placement) ([]string, providers.Finding) {
	const fix = `correct the placement or the provider's zones; "gcloud compute zones list" shows them`
	allowed, err := candidateZones(place, p.settings.Zones)
	if err != nil {
		return nil, failed(subjectZones, err.Error(), fix)
	}
	if allowed.region != "" {
		allowed.zones, err = p.zonesOf(ctx, allowed.region)
	}
	switch {
	case isMissing(err, "regions/"+allowed.region), isAPIError(err, http.StatusBadRequest, "Unknown region"):
		return nil, failed(subjectZones, err.Error(), fix)
	case err != nil:
		return nil, unread(subjectZones, err, "compute.regions.get", "zones list")
	}
	return allowed.zones, diagnosis.Pass(subjectZones, "instances go to "+strings.Join(allowed.zones, ", "))
}

// diagnoseMachine returns the machine type, or nil if it could not be read, and the zones that offer
// it. One zone without it is a failure, because Create tries another zone only after a stockout.
func (p *Provider) diagnoseMachine(
	ctx context.Context, name string, zones []string,
) (machine *computepb.MachineType, offered []string, _ providers.Finding) {
	command := "machine-types list --filter name=" + name
	fix := fmt.Sprintf("change machineType or zones; %q shows where it is offered", "gcloud compute "+command)
	if !resourceNameRE.MatchString(name) {
		return nil, nil, failed(subjectMachine, fmt.Sprintf("placement.machineType: %q is not a machine type", name),
			"use a name such as "+defaultMachineType)
	}

	var missing []string
	var readErr error
	for _, zone := range zones {
		found, err := p.api.getMachineType(ctx, zone, name)
		switch {
		case err == nil:
			machine, offered = found, append(offered, zone)
		case isAPIError(err, http.StatusBadRequest, "Unknown zone"):
			missing = append(missing, zone+" (no such zone)")
		case isMissing(err, "zones/"+zone+"/machineTypes/"+name):
			missing = append(missing, zone)
		default:
			readErr = err
		}
	}

	switch {
	case len(missing) > 0:
		return machine, offered, failed(subjectMachine, name+" is not offered in "+strings.Join(missing, ", "), fix)
	case readErr != nil:
		return machine, nil, unread(subjectMachine, readErr, "compute.machineTypes.get", command)
	}
	return machine, offered, diagnosis.Pass(subjectMachine,
		name+" is offered in every zone; only a create shows a stockout")
}

// diagnoseImage checks the image against the disk and against machine, which may be nil.
func (p *Provider) diagnoseImage(
	ctx context.Context, place providers.Placement, machine *computepb.MachineType,
) providers.Finding {
	const fix = `set image to one that "gcloud compute images list" shows, such as ` + defaultImage
	path, err := imagePath(p.settings.Project, cmp.Or(place.Image, p.settings.Image))
	if err != nil {
		return failed(subjectImage, "placement.image: "+err.Error(), fix)
	}
	image, err := p.api.getImage(ctx, path)
	switch {
	case isAPIError(err, http.StatusNotFound, "projects/"+projectOf(path, "")): // the image or its project
		return failed(subjectImage, path+" does not exist", fix)
	case err != nil:
		return unread(subjectImage, err, "compute.images.get and compute.images.getFromFamily", "images list")
	}
	return judgeImage(image, projectOf(path, ""), machine, p.settings.DiskSizeGb)
}

func judgeImage(
	image *computepb.Image, project string, machine *computepb.MachineType, diskGb int64,
) providers.Finding {
	name, state := image.GetName(), image.GetDeprecated().GetState()
	architectures := []string{image.GetArchitecture(), machine.GetArchitecture()}
	switch {
	case state == "OBSOLETE" || state == "DELETED":
		return failed(subjectImage, name+" is "+state+", so it cannot be used",
			"set image to a family, such as "+defaultImage)
	case image.GetDiskSizeGb() > diskGb:
		return failed(subjectImage, fmt.Sprintf("%s does not fit a disk of %d GB", name, diskGb),
			fmt.Sprintf("set diskSizeGb to at least %d", image.GetDiskSizeGb()))
	case slices.Contains(architectures, "ARM64") && slices.Contains(architectures, "X86_64"):
		return failed(subjectImage,
			fmt.Sprintf("%s is for %s, but %s is %s", name, architectures[0], machine.GetName(), architectures[1]),
			"choose an image and a machineType of the same architecture")
	case project == "debian-cloud":
		return providers.Finding{
			Subject: subjectImage, Result: providers.FindingWarning, Fix: "set image to " + defaultImage,
			Message: name + " does not run cloud-init, so no proxy is installed",
		}
	}
	return diagnosis.Pass(subjectImage, name+" exists and fits the disk")
}
