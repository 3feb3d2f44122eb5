// Package resource holds what the Proxy and Pool workflows have in common. Each owns one API
// resource, which its workflow ID names and which callers change with updates.
package resource

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// NamesOf splits a workflow ID of the form <prefix><namespace>/<name>.
func NamesOf(prefix, workflowID string) (namespace, name string, err error) {
	rest, ok := strings.CutPrefix(workflowID, prefix)
	namespace, name, valid := v1.NamesOf(rest)
	if !ok || !valid {
		return "", "", fmt.Errorf("workflow ID: %q is not %s<namespace>/<name> with two DNS labels", workflowID, prefix)
	}
	return namespace, name, nil
}

// AppendLatest returns a copy of list with item appended, less the oldest items beyond limit.
func AppendLatest[T any](list []T, item T, limit int) []T {
	return append(slices.Clone(list[max(0, len(list)+1-limit):]), item)
}
