//go:build tools

package twofaults

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/cloudfleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// inbox is a chat service.
type inbox struct {
	mu   sync.Mutex
	text string // of all messages
}

// notifyInbox makes the fleet send each problem that lasts ten seconds to a new inbox.
func notifyInbox(f *cloudfleet.Fleet) *inbox {
	in := new(inbox)
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message struct{ Text string }
		assert.NoError(f.T, json.NewDecoder(r.Body).Decode(&message))
		in.mu.Lock()
		defer in.mu.Unlock()
		in.text += message.Text + "\n"
	}))
	f.T.Cleanup(service.Close)
	f.Setenv("EGRESSFLEET_NOTIFY_URL", service.URL)
	f.Setenv("EGRESSFLEET_NOTIFY_AFTER", "10s")
	return in
}

// changingWords are those with a number, and the names of members.
var changingWords = regexp.MustCompile(`\S*\d\S* ?|\bdefault-\w+ ?`)

// requireAnnounced waits until each critical problem of "status" has either ended, or been printed and sent.
func requireAnnounced(f *cloudfleet.Fleet, in *inbox) {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		problems := f.FleetStatus(c).Problems
		in.mu.Lock()
		defer in.mu.Unlock()
		for _, p := range problems {
			if p.Severity == v1.SeverityCritical {
				headline := changingWords.ReplaceAllString("CRITICAL: "+p.Summary, "")
				require.Contains(c, changingWords.ReplaceAllString(f.Up.Log.String(), ""), headline)
				require.Contains(c, changingWords.ReplaceAllString(in.text, ""), headline)
			}
		}
	}, fleettest.StatusTimeout, time.Second)
}
