package gcp

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/api/googleapi"
)

// permission is an IAM permission that the worker needs in a project.
type permission struct {
	project, name string
	// perResource is set if another project may grant it on one image or subnetwork, which a
	// test of that project does not show.
	perResource bool
}

// requiredPermissions returns the permissions that this configuration needs, sorted by name.
func (s settings) requiredPermissions() (required []permission) {
	need := func(project string, shareable bool, names ...string) {
		for _, name := range names {
			required = append(required, permission{project, name, shareable && project != s.Project})
		}
	}

	need(s.Project, false,
		"compute.disks.create", "compute.disks.delete", "compute.disks.get", "compute.disks.list",
		"compute.disks.setLabels", "compute.instances.create", "compute.instances.delete", "compute.instances.get",
		"compute.instances.list", "compute.instances.setLabels", "compute.instances.setMetadata",
		"compute.instances.setTags", "compute.projects.get", "compute.regions.get",
		"compute.zoneOperations.get", "compute.zoneOperations.list", "compute.zones.get")
	need(s.networkProject(), true, "compute.subnetworks.use")
	if s.Addressing == addressingExternal {
		need(s.networkProject(), true, "compute.subnetworks.useExternalIp")
	}
	if s.ServiceAccount != "" {
		need(s.Project, false, "compute.instances.setServiceAccount")
	}
	if s.Firewall == firewallManaged {
		need(s.networkProject(), false, "compute.firewalls.create", "compute.firewalls.delete", "compute.firewalls.get",
			"compute.firewalls.update", "compute.networks.updatePolicy")
	}

	image, _ := imagePath(s.Project, s.Image) // validated by checkNames
	// Google's public images are in projects such as debian-cloud.
	if project := projectOf(image, s.Project); project == s.Project || !strings.HasSuffix(project, "-cloud") {
		need(project, true, "compute.images.useReadOnly")
	}

	slices.SortFunc(required, func(a, b permission) int { return cmp.Compare(a.name, b.name) })
	return required
}

// missingPermissions returns those of required, all in project, that the worker lacks there.
func (p *Provider) missingPermissions(
	ctx context.Context, project string, required []permission,
) (missing, perResource []string, _ error) {
	var names []string
	for _, perm := range required {
		names = append(names, perm.name)
	}
	granted, err := p.api.testPermissions(ctx, project, names)
	if err != nil {
		return nil, nil, err
	}
	for _, perm := range required {
		switch {
		case slices.Contains(granted, perm.name):
		case perm.perResource:
			perResource = append(perResource, perm.name)
		default:
			missing = append(missing, perm.name)
		}
	}
	return missing, perResource, nil
}

const resourceManager = "https://cloudresourcemanager.googleapis.com"

// testPermissions calls Resource Manager, because Compute Engine can only test existing
// resources. The call needs no permission, and uses plain HTTP to avoid another client library.
// https://cloud.google.com/resource-manager/reference/rest/v3/projects/testIamPermissions
func (r *restAPI) testPermissions(ctx context.Context, project string, permissions []string) ([]string, error) {
	return invoke(ctx, r, func(ctx context.Context) ([]string, error) {
		body, err := json.Marshal(map[string][]string{"permissions": permissions})
		if err != nil {
			return nil, err
		}
		url := cmp.Or(r.endpoint, resourceManager) + "/v3/projects/" + project + ":testIamPermissions"
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		request.Header.Set("Content-Type", "application/json")

		resp, err := r.roundTripper.RoundTrip(request)
		if err != nil {
			return nil, err
		}
		defer func() { _ = resp.Body.Close() }()
		text, err := io.ReadAll(resp.Body) // roundTripper limits it
		if err != nil {
			return nil, err
		}
		if err := googleapi.CheckResponseWithBody(resp, text); err != nil {
			return nil, err
		}

		var granted struct {
			Permissions []string `json:"permissions"`
		}
		return granted.Permissions, json.Unmarshal(text, &granted)
	})
}
