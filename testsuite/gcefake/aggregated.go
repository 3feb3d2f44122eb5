package gcefake

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
)

// alwaysPartialSince is the API version that removed the parameter returnPartialSuccess. From that version on,
// every aggregated list behaves as if it were true.
// https://github.com/googleapis/google-cloud-python/releases/tag/google-cloud-compute-v1.55.0
const alwaysPartialSince = "2026-09-01"

// allowsPartialList reports whether an aggregated list may leave out unreachable zones. Google does not say what
// it does with the removed parameter, so the fake assumes the worst, and refuses it.
func (c *call) allowsPartialList() (bool, error) {
	const parameter = "returnPartialSuccess"
	if c.version < alwaysPartialSince {
		partial, _ := strconv.ParseBool(c.query.Get(parameter))
		return partial, nil
	}
	if c.query.Has(parameter) {
		return false, apiError(http.StatusBadRequest, "badRequest",
			"API version %s has no parameter %s.", c.version, parameter)
	}
	return true, nil
}

// aggregate builds an aggregated list. Every page includes every zone, with a warning for those
// without results. An unreachable zone fails the call, unless the list may be partial.
// https://cloud.google.com/compute/docs/reference/rest/v1/instances/aggregatedList
func (c *call) aggregate(kind, collection string, all []entry) (any, error) {
	partial, err := c.allowsPartialList()
	if err != nil {
		return nil, err
	}
	unreachable := c.unreachableZones()
	if len(unreachable) > 0 && !partial {
		return nil, Captured("get-503-backend")
	}
	all = slices.DeleteFunc(all, func(e entry) bool { return slices.Contains(unreachable, e.scope) })
	page, next, err := c.page(all)
	if err != nil {
		return nil, err
	}
	byScope, err := render(page, collection)
	if err != nil {
		return nil, err
	}
	c.addWarnings(byScope, unreachable)
	out := map[string]any{"kind": kind, "id": "projects/" + c.project + "/aggregated/" + collection, "items": byScope}
	if next != "" {
		out["nextPageToken"] = next
	}
	if len(unreachable) > 0 {
		out["unreachables"] = c.unreachables(unreachable)
		out["warning"] = warning("PARTIAL_SUCCESS", "Success is reported, but some results may be missing due to errors", "")
	}
	return out, nil
}

func (c *call) addWarnings(byScope map[string]scoped, unreachable []string) {
	for zone := range c.resources.zones {
		scope := "zones/" + zone
		switch {
		case slices.Contains(unreachable, scope):
			text := fmt.Sprintf("The zone 'projects/%s/%s' is currently unreachable.", c.project, scope)
			byScope[scope] = scoped{"warning": warning("UNREACHABLE", text, scope)}
		case byScope[scope] == nil:
			text := fmt.Sprintf("There are no results for scope '%s' on this page.", scope)
			byScope[scope] = scoped{"warning": warning("NO_RESULTS_ON_PAGE", text, scope)}
		}
	}
}

func (c *call) unreachables(unreachable []string) []string {
	out := make([]string, 0, len(unreachable))
	for _, scope := range unreachable {
		out = append(out, "projects/"+c.project+"/"+scope)
	}
	return out
}
