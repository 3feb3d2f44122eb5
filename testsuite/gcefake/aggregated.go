package gcefake

import (
	"fmt"
	"slices"
	"strconv"
)

// aggregate builds an aggregated list. Every page includes every zone, with a warning for those
// without results. An unreachable zone fails the call unless returnPartialSuccess is set.
// https://cloud.google.com/compute/docs/reference/rest/v1/instances/aggregatedList
func (c *call) aggregate(kind, collection string, all []entry) (any, error) {
	unreachable := c.unreachableZones()
	partial, _ := strconv.ParseBool(c.query.Get("returnPartialSuccess"))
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
