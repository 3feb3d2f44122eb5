// Package recordings runs table tests over recorded answers of real clouds. The recordings come from
// other projects' repositories, and are not part of this one.
//
// EGRESSFLEET_TEST_RECORDINGS names their directory, which holds aws.json, digitalocean.json, gcp.json
// and hetzner.json. Each file maps a name to the "source", "status" and "body" of an answer, where an
// AWS body is in boto3's parsed form. A recording fails the test unless it has a row in the provider's
// recordings_test.go.
package recordings

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// variable names a directory with a file <cloud>.json for each cloud, which maps names to Recordings.
const variable = "EGRESSFLEET_TEST_RECORDINGS"

// Recording is one answer of a cloud's API. A row may wrap or convert Body before it serves it.
type Recording struct {
	Source string          `json:"source"`
	Status int             `json:"status"` // zero if it was not recorded, which is served as 200
	Body   json.RawMessage `json:"body"`

	served atomic.Bool
}

// ServeHTTP answers any request with the recording.
func (r *Recording) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	r.served.Store(true)
	if json.Valid(r.Body) {
		w.Header().Set("Content-Type", "application/json")
	}
	w.WriteHeader(cmp.Or(r.Status, http.StatusOK))
	_, _ = w.Write(r.Body)
}

// Row serves a recording to a provider, and asserts what the provider makes of it.
type Row func(*testing.T, *Recording)

// Run runs the row of each of a cloud's recordings, or skips the test if there is no directory. It fails for a
// recording without a row, a row without a recording, and a row whose recording the provider never requested.
func Run(t *testing.T, cloud string, rows map[string]Row) {
	t.Helper()
	dir := os.Getenv(variable)
	if dir == "" {
		t.Skipf("set %s to a directory of recorded answers; see docs/internals/testing.md", variable)
	}
	text, err := os.ReadFile(filepath.Join(dir, cloud+".json")) //nolint:gosec // whoever runs the test names the path
	require.NoError(t, err, variable)
	var all map[string]*Recording
	require.NoError(t, json.Unmarshal(text, &all))
	require.ElementsMatch(t, slices.Collect(maps.Keys(all)), slices.Collect(maps.Keys(rows)),
		"each recording (list A) needs a row (list B)")
	for name, recording := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			t.Log("recorded in", recording.Source)
			rows[name](t, recording)
			assert.True(t, recording.served.Load(), "the provider never requested the recording")
		})
	}
}
