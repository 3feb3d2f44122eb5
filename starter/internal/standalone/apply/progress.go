package apply

import (
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
)

// ReadyLine is printed last when the fleet is ready. Scripts wait for it.
const ReadyLine = "egressfleet is ready"

// PoolStatusLine describes how far an applied Pool has got.
func PoolStatusLine(p v1.Pool) string {
	m := p.Metadata
	line := fmt.Sprintf("pool %s/%s: %s, %s", m.Namespace, m.Name, p.Status.Phase, summary.PoolProgress(p))
	if stall := summary.Stall(p); stall != "" {
		line += " (" + stall + ")"
	}
	for _, kind := range []string{v1.ConditionMembersUnverified, v1.ConditionCertificateExpiring} {
		if c, ok := p.Status.Condition(kind); ok {
			line += "; warning: " + c.Message
		}
	}
	return line
}
