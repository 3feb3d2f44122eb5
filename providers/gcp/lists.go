package gcp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/iterator"
	"google.golang.org/api/option"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// pageSize is small because each listed instance includes up to 256 KiB of user-data. The API cannot
// leave out one metadata key.
const pageSize = 100

// The fields that listings return. A sweep decodes every instance and disk, which is most of the CPU that
// a worker with a large, idle fleet uses. toEntry and toLeftover see no other fields.
const (
	instanceFields = "instances(name,creationTimestamp,labels,metadata/items,status,statusMessage,machineType," +
		"tags,scheduling/provisioningModel,networkInterfaces(networkIP,accessConfigs/natIP))"
	diskFields = "disks(name,creationTimestamp,labels,description,users)"
)

// aggregatedParams returns the query parameter that selects scopeFields from each scope, and every field that
// shows a list to be partial. Since API version 2026-09-01, which the client names, a list always goes on
// without an unreachable zone.
// See https://cloud.google.com/compute/docs/api/how-tos/performance#partial.
func aggregatedParams(scopeFields string) url.Values {
	return url.Values{
		"fields": {"items/*/" + scopeFields + ",items/*/warning/code,nextPageToken,unreachables,warning/code"},
	}
}

// listOptions returns client options that tie each request to ctx, with a timeout per page.
// Google's iterators drop their context, which would lose cancellation and the parent span.
// params are query parameters that the client has no field for. beforePage runs before each request,
// and returns the number of entries so far.
//
// The limits on paging are applied here, because the iterators follow pages without items by themselves.
func (r *restAPI) listOptions(ctx context.Context, params url.Values, beforePage func() int) []option.ClientOption {
	var paging providerkit.Paging
	return append(slices.Clone(r.options), option.WithHTTPClient(&http.Client{
		Transport: roundTrip(func(request *http.Request) (*http.Response, error) {
			entries := beforePage()
			query := request.URL.Query()
			if token := query.Get("pageToken"); token != "" {
				if err := paging.Continue(token, entries); err != nil {
					return nil, err
				}
			}

			ctx, cancel := r.withTimeout(ctx)
			request = request.Clone(ctx)
			maps.Copy(query, params)
			request.URL.RawQuery = query.Encode()
			resp, err := r.roundTripper.RoundTrip(request)
			if err != nil {
				cancel()
				return nil, err
			}
			resp.Body = cancelOnClose{resp.Body, cancel}
			return resp, nil
		}),
	}))
}

// cancelOnClose releases a request's context when its response body is closed.
type cancelOnClose struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (e cancelOnClose) Close() error {
	defer e.cancel()
	return e.ReadCloser.Close()
}

// listOperations filters on targetLink, the only field that contains the instance's name. The link
// may name the project by ID or by number, so the filter is a regular expression, which must match all of
// it. Google does not promise that the operator ":" matches a substring.
func (r *restAPI) listOperations(ctx context.Context, ref instanceRef) (all []*computepb.Operation, _ error) {
	client, err := compute.NewZoneOperationsRESTClient(ctx, r.listOptions(ctx, nil, func() int { return len(all) })...)
	if err != nil {
		return nil, err
	}
	it := client.List(ctx, &computepb.ListZoneOperationsRequest{
		Project: r.projectID, Zone: ref.zone,
		Filter: proto.String(fmt.Sprintf("targetLink eq %q", ".*/instances/"+ref.name)),
	}, noRetry())
	for {
		op, err := it.Next()
		if errors.Is(err, iterator.Done) {
			return all, nil
		}
		if err != nil {
			return nil, sanitize(ctx, err)
		}
		all = append(all, op)
	}
}

// scoped is one zone's part of a page.
type scoped[T any] struct {
	scope   string
	warning string // warning code, if any
	items   []T
}

func (l *listing[T]) add(s scoped[T]) {
	if s.warning != "" && s.warning != noResults {
		l.omit(s.scope)
		return
	}
	l.reached++
	for _, item := range s.items {
		l.found = append(l.found, zoned[T]{zoneOf(s.scope), &item})
	}
}

func zoneOf(scope string) string { return strings.TrimPrefix(scope, "zones/") }

type named interface{ GetName() string }

// convertScope reduces each item as its page arrives. Holding the user-data of thousands of
// instances would exhaust the worker's memory.
func convertScope[R named, T any](
	scope string, warning *computepb.Warning, page []R, convert func(instanceRef, R) (T, bool),
) scoped[T] {
	s := scoped[T]{scope: scope, warning: warning.GetCode()}
	for _, item := range page {
		if converted, ok := convert(instanceRef{zoneOf(scope), item.GetName()}, item); ok {
			s.items = append(s.items, converted)
		}
	}
	return s
}

// noResults is the warning code of a reachable zone with no items on the page.
const noResults = "NO_RESULTS_ON_PAGE"

// partialSuccess is the warning code of a page from which results may be missing.
const partialSuccess = "PARTIAL_SUCCESS"

// noteGaps records what a page says about results that it lacks.
func (l *listing[T]) noteGaps(unreachables []string, warning *computepb.Warning) {
	l.omit(unreachables...)
	if warning.GetCode() == partialSuccess {
		l.isPartial = true
	}
}

// omit records unreachable scopes, trimmed to the form that prefixes instance IDs.
func (l *listing[T]) omit(scopes ...string) {
	for _, scope := range scopes {
		if i := strings.LastIndex(scope, "zones/"); i >= 0 {
			scope = scope[i:]
		} else if i := strings.LastIndex(scope, "regions/"); i >= 0 {
			scope = scope[i:]
		}
		if !slices.Contains(l.omitted, scope) {
			l.omitted = append(l.omitted, scope)
		}
	}
}

// validate rejects a listing if no zone responded, or if an unreachable scope is not a zone,
// because the caller could not tell which instances are missing.
func (l listing[T]) validate() (listing[T], error) {
	for _, scope := range l.omitted {
		if !strings.HasPrefix(scope, "zones/") {
			return listing[T]{}, providerkit.Transientf("%s is unreachable and is not a single zone, so the list is incomplete",
				scope)
		}
	}
	if l.reached == 0 && len(l.omitted) > 0 {
		return listing[T]{}, providerkit.Transientf("no zone can be reached: %s", strings.Join(l.omitted, ", "))
	}
	slices.Sort(l.omitted)
	l.found = slices.DeleteFunc(l.found, func(z zoned[T]) bool { return slices.Contains(l.omitted, "zones/"+z.zone) })
	return l, nil
}

// collect reads an aggregated list to its end or to limit entries. notePage records the unreachable scopes of
// the latest page. Google's iterators keep only that page, and skip one without items, so the client must
// also call notePage before it asks for another.
func (l *listing[T]) collect(next func() (scoped[T], error), notePage func(), limit int) (listing[T], error) {
	for limit == 0 || len(l.found) < limit {
		s, err := next()
		if errors.Is(err, iterator.Done) {
			break
		}
		if err != nil {
			return listing[T]{}, err
		}
		l.add(s)
	}
	notePage()

	// A listing that stops at its limit may not have reached the scope that explains the warning.
	hasStoppedAtLimit := limit > 0 && len(l.found) >= limit
	if l.isPartial && len(l.omitted) == 0 && !hasStoppedAtLimit {
		return listing[T]{}, providerkit.Transientf("the list is incomplete (%s), and names no unreachable zone",
			partialSuccess)
	}
	return l.validate()
}

func (r *restAPI) listInstances(
	ctx context.Context, filter string, limit int, convert instanceConverter,
) (all listing[listEntry], _ error) {
	page := uint32(pageSize)
	if limit > 0 && limit < pageSize {
		page = uint32(limit)
	}
	var it *compute.InstancesScopedListPairIterator
	notePage := func() {
		resp, _ := it.Response.(*computepb.InstanceAggregatedList)
		all.noteGaps(resp.GetUnreachables(), resp.GetWarning())
	}
	options := r.listOptions(ctx, aggregatedParams(instanceFields), func() int {
		notePage()
		return len(all.found)
	})
	client, err := compute.NewInstancesRESTClient(ctx, options...)
	if err != nil {
		return all, err
	}
	it = client.AggregatedList(ctx, &computepb.AggregatedListInstancesRequest{
		Project: r.projectID, Filter: &filter, MaxResults: &page,
	}, noRetry())
	all, err = all.collect(func() (scoped[listEntry], error) {
		pair, err := it.Next()
		return convertScope(pair.Key, pair.Value.GetWarning(), pair.Value.GetInstances(), convert), err
	}, notePage, limit)
	return all, sanitize(ctx, err)
}

func (r *restAPI) listDisks(
	ctx context.Context, filter string, convert diskConverter,
) (all listing[providers.Leftover], _ error) {
	var it *compute.DisksScopedListPairIterator
	notePage := func() {
		resp, _ := it.Response.(*computepb.DiskAggregatedList)
		all.noteGaps(resp.GetUnreachables(), resp.GetWarning())
	}
	options := r.listOptions(ctx, aggregatedParams(diskFields), func() int {
		notePage()
		return len(all.found)
	})
	client, err := compute.NewDisksRESTClient(ctx, options...)
	if err != nil {
		return all, err
	}
	it = client.AggregatedList(ctx, &computepb.AggregatedListDisksRequest{
		Project: r.projectID, Filter: &filter,
	}, noRetry())
	all, err = all.collect(func() (scoped[providers.Leftover], error) {
		pair, err := it.Next()
		return convertScope(pair.Key, pair.Value.GetWarning(), pair.Value.GetDisks(), convert), err
	}, notePage, 0)
	return all, sanitize(ctx, err)
}
