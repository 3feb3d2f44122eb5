package audit_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/backend/audit"
	"github.com/egressfleet/egressfleet/starter/internal/backend/trial"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// Whatever is recorded as a trial gets deleted, so the record must never name an instance of the fleet.
func TestAuditor_RecordsEachTestInstanceOnceAndNoOther(t *testing.T) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		w := &world{}
		w.instance("shop-a")
		w.proxy("shop-a")
		w.instance("doctor-a")
		w.instance("doctor-b")
		w.instance("doctor-leaving").Deleting = true
		w.start(t, audit.Options{Installation: "crawl"})
		require.Empty(t, w.after(time.Hour))
	})

	trials, err := trial.Load(statedir.At(folder.StateDir))
	require.NoError(t, err)
	var recorded []string
	for _, r := range trials {
		recorded = append(recorded, r.Entry.Name+"/"+r.Installation+"/"+r.UID)
	}
	require.ElementsMatch(t, []string{"cloud/crawl-doctor/doctor-a", "cloud/crawl-doctor/doctor-b"}, recorded)
}
