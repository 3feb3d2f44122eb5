package gcp

import (
	"context"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers"
)

// computeAPI is the part of Compute Engine that the provider uses. Each HTTP request has its own
// timeout and is retried only by withTokenRenewal.
type computeAPI interface {
	getInstance(ctx context.Context, ref instanceRef) (*computepb.Instance, error)
	// insertInstance returns the original operation if requestID was used before.
	insertInstance(ctx context.Context, zone, requestID string, i *computepb.Instance) (*computepb.Operation, error)
	deleteInstance(ctx context.Context, ref instanceRef, requestID string) error
	// setTags replaces the instance's network tags, unless they have changed since tags' fingerprint was read.
	setTags(ctx context.Context, ref instanceRef, tags *computepb.Tags) error
	// listOperations returns the instance's operations in no particular order. Operations
	// expire, so an empty result proves nothing.
	listOperations(ctx context.Context, ref instanceRef) ([]*computepb.Operation, error)

	getDisk(ctx context.Context, ref instanceRef) (*computepb.Disk, error)
	deleteDisk(ctx context.Context, ref instanceRef) (*computepb.Operation, error)
	getOperation(ctx context.Context, zone, name string) (*computepb.Operation, error)

	// listInstances and listDisks list all zones, keeping the items for which convert returns
	// true. A limit of 0 means no limit.
	listInstances(ctx context.Context, filter string, limit int, convert instanceConverter) (listing[listEntry], error)
	listDisks(ctx context.Context, filter string, convert diskConverter) (listing[providers.Leftover], error)

	getZone(ctx context.Context, name string) (*computepb.Zone, error)
	getRegion(ctx context.Context, name string) (*computepb.Region, error)
	getProject(ctx context.Context) (*computepb.Project, error)
	getMachineType(ctx context.Context, zone, name string) (*computepb.MachineType, error)
	// getImage takes the full path of an image, or of a family for its newest image.
	getImage(ctx context.Context, path string) (*computepb.Image, error)
	getNetwork(ctx context.Context, project, name string) (*computepb.Network, error)
	getSubnetwork(ctx context.Context, project, region, name string) (*computepb.Subnetwork, error)
	// testPermissions returns the subset of permissions that the caller has on project.
	testPermissions(ctx context.Context, project string, permissions []string) ([]string, error)

	getRule(ctx context.Context, project, name string) (*computepb.Firewall, error)
	insertRule(ctx context.Context, project string, rule *computepb.Firewall) error
	patchRule(ctx context.Context, project string, rule *computepb.Firewall) error
	deleteRule(ctx context.Context, project, name string) error
	// close closes idle connections.
	close()
}

// listing is the result of an aggregated list.
type listing[T any] struct {
	found   []zoned[T]
	reached int      // count of scopes that responded
	omitted []string // unreachable scopes, such as zones/us-central1-f
	// isPartial is set if a page has warned that results may be missing.
	isPartial bool
}

type zoned[T any] struct {
	zone string
	item *T // a pointer, so that found takes little memory to grow
}

// restAPI implements computeAPI with Google's client.
type restAPI struct {
	projectID string
	endpoint  string        // empty for the default
	timeout   time.Duration // per request
	clients
}

func (r *restAPI) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, r.timeout, errCallTimeout)
}

// invoke runs call with the request timeout and sanitizes its error.
func invoke[T any](ctx context.Context, r *restAPI, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := r.withTimeout(ctx)
	defer cancel()
	got, err := call(ctx)
	if err != nil {
		return got, sanitize(ctx, err)
	}
	return got, nil
}
