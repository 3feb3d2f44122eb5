package audit

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/ownership"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
)

// Orphan collection deletes what it calls an orphan, and the audit takes back what it calls unrecorded. Where the two
// disagree, the row says why.
func TestCauseFromOwner_AgainstOrphanCollection(t *testing.T) {
	t.Parallel()
	installedAt := time.Unix(1e9, 0)
	collection := ownership.Snapshot{InstalledAt: installedAt, MinAge: ownership.MinAge}
	running := func(uid, instance string) ownership.State {
		return ownership.State{Found: true, Running: true, UID: uid, InstanceID: instance}
	}
	closed := func(uid string, ended bool) ownership.State {
		return ownership.State{Found: true, UID: uid, Ended: ended}
	}
	for name, c := range map[string]struct {
		owner     ownership.State
		createdAt time.Time
		hasTwin   bool
		want      cause
		orphan    bool
	}{
		"running":                  {owner: running("uid", "vm"), want: inUse},
		"UID not published":        {owner: running("", ""), want: inUse},
		"running with another UID": {owner: running("other", "other-vm"), want: abandoned, orphan: true},
		"closed":                   {owner: closed("uid", true), want: abandoned, orphan: true},
		"closed, name reused":      {owner: closed("other", true), want: abandoned, orphan: true},
		"only another UID closed":  {owner: closed("other", false), want: unrecorded},
		"between two runs":         {owner: closed("uid", false), want: unrecorded},

		"no workflow, age unknown":   {want: unrecorded},
		"no workflow, older":         {createdAt: installedAt.Add(-time.Hour), want: unrecorded},
		"no workflow, within MinAge": {createdAt: installedAt.Add(ownership.MinAge), want: unrecorded},
		// A restored database lacks exactly the newer instances, which must be taken back.
		"no workflow, newer": {createdAt: installedAt.Add(time.Hour), want: unrecorded, orphan: true},

		"the twin in use":            {owner: running("uid", "vm"), hasTwin: true, want: inUse},
		"twin of an unsettled proxy": {owner: running("uid", ""), hasTwin: true, want: inUse},
		"twin of an unpublished one": {owner: running("", "other-vm"), hasTwin: true, want: inUse},
		"another ID, but no twin":    {owner: running("uid", "other-vm"), want: inUse},
		// Classify sees one resource at a time, so it cannot know of a twin.
		"the twin not in use": {owner: running("uid", "other-vm"), hasTwin: true, want: abandoned},
	} {
		r := inventory.Resource{Instance: providers.Instance{ID: "vm", UID: "uid", CreatedAt: c.createdAt}}
		require.Equal(t, c.want, causeFromOwner(r, ownership.State(c.owner), c.hasTwin), name)
		require.Equal(t, c.orphan, collection.Classify(ownership.ResourceOf(r.Instance), c.owner).Orphan, name)
	}
}

func TestMoveAdvice_RotatesPoolsAndReplacesSingleProxies(t *testing.T) {
	t.Parallel()
	advice := moveAdvice([]finding{
		{proxy: v1.Metadata{Namespace: "default", Name: "shop-a", Pool: "shop"}},
		{proxy: v1.Metadata{Namespace: "default", Name: "shop-b", Pool: "shop"}},
		{proxy: v1.Metadata{Namespace: "default", Name: "single"}},
	})
	require.Contains(t, advice, `with "egressfleet replace single" and "egressfleet rotate shop", unless`)
}

func TestProblemsOf_DoesNotCallAnInstanceInUseUnowned(t *testing.T) {
	t.Parallel()
	for _, c := range []cause{stranded, outside} {
		problems := new(Auditor).problemsOf([]finding{{cause: c}})
		require.Len(t, problems, 1)
		require.Equal(t, "The providers file no longer covers 1 instance in use", problems[0].Summary)
	}
}
