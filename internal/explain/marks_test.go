package explain_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
)

func TestProxyFaults_NamesLostMarks(t *testing.T) {
	t.Parallel()
	for message, fix := range map[string]string{
		`instance z/a carries no UID, where "u" was written`:              "Delete that instance at the provider",
		"the instance is not managed by egressfleet: it has no label a=b": "Delete that instance at the provider",
		"the image does not exist":                                        "Fix the spec",
	} {
		p := v1.Proxy{Status: v1.ProxyStatus{Phase: v1.PhaseBlocked, Conditions: []v1.Condition{{
			Type: v1.ConditionProvisioned, Status: v1.ConditionFalse, Reason: v1.ReasonPermanentError, Message: message,
		}}}}
		faults := explain.ProxyFaults(p, time.Now())
		require.Len(t, faults, 1)
		require.Contains(t, faults[0].Fix, fix, message)
	}
}
