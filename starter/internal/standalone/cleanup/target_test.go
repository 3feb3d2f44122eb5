package cleanup

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

func TestDown_NeedsOnlyTheZonesThatTheFolderMayHaveUsed(t *testing.T) {
	f := newDownFixture(t)
	cloud := gcefake.Start(t, gcefake.Options{})
	entry := strings.TrimPrefix(string(gcefake.Providers(cloud.URL)), "providers:\n")
	f.up(strings.Replace(entry, "us-central1-a", "us-central1-c", 1))
	f.up(entry)
	c, err := folderCleaner(f.state, downOptions(), io.Discard)
	require.NoError(t, err)
	c.record.AddLeft(statedir.KnownInstance{Provider: "gcp", ID: "zones/europe-west1-c/instances/adopted"})
	backend := c.targets()[0]
	for zone, blocks := range map[string]bool{
		"us-central1-a": true, "us-central1-c": true, "europe-west1-c": true, "europe-west1-b": false,
	} {
		heal := cloud.Zone(zone).CutOff()
		err := c.sweepEntry(t.Context(), backend, backend.Entries[0], 0)
		require.Equal(t, blocks, err != nil, "%s: %v", zone, err)
		heal()
	}
}

func TestDown_DoubtsAnEmptyListingSoonAfterACreate(t *testing.T) {
	f := newDownFixture(t)
	f.up(f.cloud("listed").Provider("cloud"))
	now := time.Now()
	earlier := now.Add(-time.Hour)
	pending := v1.ProxyStatus{Phase: v1.PhasePending}
	blocked := v1.ProxyStatus{Phase: v1.PhaseBlocked}
	running := func(since time.Time) v1.ProxyStatus {
		return v1.ProxyStatus{Phase: v1.PhaseRunning, IP: "192.0.2.1", InstanceCreatedAt: since}
	}
	for name, row := range map[string]struct {
		status    v1.ProxyStatus
		stoppedBy time.Time
		doubts    bool
	}{
		"a create under way": {pending, now, true},
		"after the lag":      {pending, earlier, false},
		"a blocked proxy":    {blocked, now, false},
		"a new instance":     {running(now), now, true},
		"an old instance":    {running(earlier), now, false},
		"listed":             {pending, now, false},
	} {
		c, err := folderCleaner(f.state, downOptions(), io.Discard)
		require.NoError(t, err)
		c.stoppedBy = row.stoppedBy
		c.proxies = []v1.Proxy{{Metadata: v1.Metadata{UID: name}, Spec: v1.ProxySpec{Provider: "cloud"}, Status: row.status}}
		backend := c.targets()[0]
		err = c.sweepEntry(t.Context(), backend, backend.Entries[0], 0)
		require.Equal(t, row.doubts, err != nil, "%s: %v", name, err)
	}
}
