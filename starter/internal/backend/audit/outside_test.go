package audit_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/backend/audit"
)

func TestAuditor_AdvisesNoRotationWhileTheProviderCannotDeleteTheInstance(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("shop-a").Former = true
		w.proxy("shop-a")
		w.start(t, audit.Options{})
		require.Contains(t, w.after(0), "Move or delete\n  their proxies before")

		w.proxies = nil
		require.Contains(t, w.after(2*time.Minute), "delete them with the whole fleet")
	})
}
