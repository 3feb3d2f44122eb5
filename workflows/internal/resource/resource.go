// Package resource holds what the Proxy and Pool workflows have in common. Each owns one API
// resource, which its workflow ID names and which callers change with updates.
package resource

import (
	"bytes"
	"encoding/json"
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

// DecodeInput decodes a workflow's input. An unknown field is an error in a caller's input, where it
// is probably a typo. It is ignored in the input of continue-as-new, which a newer worker may have
// written. continued tells the two apart, and is called once in has been filled.
//
// An UnmarshalJSON method must keep the error for the workflow to report, rather than return it:
// the SDK treats a failure to decode as retryable.
func DecodeInput[Input any](raw []byte, in *Input, continued func() bool) error {
	if err := json.Unmarshal(raw, in); err != nil || continued() {
		return err
	}
	strict := json.NewDecoder(bytes.NewReader(raw))
	strict.DisallowUnknownFields()
	return strict.Decode(in)
}

// AppendLatest returns a copy of list with item appended, less the oldest items beyond limit.
func AppendLatest[T any](list []T, item T, limit int) []T {
	return append(slices.Clone(list[max(0, len(list)+1-limit):]), item)
}
