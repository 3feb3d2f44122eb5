package feedback

import (
	"fmt"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Names stored in Temporal. Changing one breaks running workflows and their callers.
const (
	WorkflowType = "Feedback"
	// SignalReports carries a Batch.
	SignalReports = "reports"
	// QueryBans takes the caller's revision and returns a Snapshot.
	QueryBans = "bans"

	idPrefix   = "feedback/"
	errInvalid = "InvalidInput"
)

// WorkflowID returns the ID of an installation's feedback workflow.
func WorkflowID(installation string) string { return idPrefix + installation }

func checkID(workflowID string) error {
	if name, ok := strings.CutPrefix(workflowID, idPrefix); !ok || !v1.IsName(name) {
		return fmt.Errorf("workflow ID: %q is not %s<installation>, a DNS label", workflowID, idPrefix)
	}
	return nil
}
