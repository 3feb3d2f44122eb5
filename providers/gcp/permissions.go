package gcp

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"

	"google.golang.org/api/googleapi"
)

// requiredPermissions returns the IAM permissions that this configuration needs, sorted.
func (s settings) requiredPermissions() []string {
	required := []string{
		"compute.disks.create", "compute.disks.delete", "compute.disks.get", "compute.disks.list",
		"compute.disks.setLabels", "compute.instances.create", "compute.instances.delete", "compute.instances.get",
		"compute.instances.list", "compute.instances.setLabels", "compute.instances.setMetadata",
		"compute.instances.setTags", "compute.projects.get", "compute.regions.get", "compute.subnetworks.use",
		"compute.zoneOperations.get", "compute.zoneOperations.list", "compute.zones.get",
	}
	if s.Addressing == addressingExternal {
		required = append(required, "compute.subnetworks.useExternalIp")
	}
	if s.ServiceAccount != "" {
		required = append(required, "compute.instances.setServiceAccount")
	}
	if s.Firewall == firewallManaged {
		required = append(required, "compute.firewalls.create", "compute.firewalls.delete", "compute.firewalls.get",
			"compute.firewalls.update", "compute.networks.updatePolicy")
	}
	slices.Sort(required)
	return required
}

const (
	resourceManager  = "https://cloudresourcemanager.googleapis.com"
	maxResponseBytes = 1 << 20
)

// testPermissions calls Resource Manager, because Compute Engine can only test existing
// resources. The call needs no permission, and uses plain HTTP to avoid another client library.
// https://cloud.google.com/resource-manager/reference/rest/v3/projects/testIamPermissions
func (r *restAPI) testPermissions(ctx context.Context, permissions []string) ([]string, error) {
	return invoke(ctx, r, func(ctx context.Context) ([]string, error) {
		body, err := json.Marshal(map[string][]string{"permissions": permissions})
		if err != nil {
			return nil, err
		}
		url := cmp.Or(r.endpoint, resourceManager) + "/v3/projects/" + r.projectID + ":testIamPermissions"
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
		text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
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
