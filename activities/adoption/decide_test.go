package adoption

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/providers"
)

type state = ownership.State

// Modifiers for the default candidate.
func noAge(c *candidate)     { c.instance.CreatedAt = time.Time{} }
func foreign(c *candidate)   { c.instance.Installation = "x" }
func noUID(c *candidate)     { c.instance.UID = "" }
func noOwner(c *candidate)   { c.instance.Owner = "" }
func badOwner(c *candidate)  { c.instance.Owner = "A/b" }
func visible(c *candidate)   { c.instance.UID = "living" }
func deleting(c *candidate)  { c.instance.Deleting = true }
func badMarks(c *candidate)  { c.marksErr = errors.New("spec mark") }
func contested(c *candidate) { c.conflict = "another" }

func TestDecide_UsesMarksAndOwnerState(t *testing.T) {
	t.Parallel()
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	young := func(c *candidate) { c.instance.CreatedAt = noon }
	none, starting := state{}, state{Found: true, Running: true}
	running, other := state{Found: true, Running: true, UID: "u"}, state{Found: true, Running: true, UID: "v"}
	ended, otherEnded := state{Found: true, UID: "u", Ended: true}, state{Found: true, UID: "v"}
	for name, tc := range map[string]struct {
		change    func(*candidate)
		owner     state
		lookupErr error
		orphans   bool
		want      outcome
		reason    string
	}{
		"older than the database":    {nil, none, nil, false, outcomeAdopt, ownership.ReasonAdoptable},
		"unknown age":                {noAge, none, nil, false, outcomeAdopt, ownership.ReasonAdoptable},
		"newer than the database":    {young, none, nil, false, outcomeOrphan, ownership.ReasonOwnerMissing},
		"newer, with orphans":        {young, none, nil, true, outcomeAdopt, ownership.ReasonOwnerMissing},
		"other installation":         {foreign, none, nil, true, outcomeForeign, ownership.ReasonForeign},
		"no UID":                     {noUID, none, nil, true, outcomeSkipped, ownership.ReasonNoUID},
		"no owner":                   {noOwner, none, nil, true, outcomeSkipped, ownership.ReasonNoOwner},
		"invalid owner":              {badOwner, none, nil, true, outcomeSkipped, ReasonUnreadable},
		"owner in Visibility":        {visible, none, nil, true, outcomeOwned, ownership.ReasonListed},
		"owner running":              {nil, running, nil, true, outcomeOwned, ownership.ReasonRunning},
		"owner running, deleting":    {deleting, running, nil, true, outcomeOwned, ownership.ReasonRunning},
		"owner has no UID yet":       {nil, starting, nil, true, outcomeSkipped, ownership.ReasonNotPublished},
		"owner has another UID":      {nil, other, nil, true, outcomeOrphan, ownership.ReasonOwnerReplaced},
		"owner closed":               {nil, ended, nil, false, outcomeOrphan, ownership.ReasonOwnerClosed},
		"owner closed, with orphans": {nil, ended, nil, true, outcomeAdopt, ownership.ReasonOwnerClosed},
		"other UID closed":           {nil, otherEnded, nil, false, outcomeOrphan, ownership.ReasonOtherClosed},
		"other closed, with orphans": {nil, otherEnded, nil, true, outcomeAdopt, ownership.ReasonOtherClosed},
		"lookup fails":               {nil, none, errors.New("refused"), true, outcomeSkipped, ownership.ReasonLookupFailed},
		"being deleted":              {deleting, none, nil, true, outcomeDeleting, ReasonBeingDeleted},
		"unreadable spec":            {badMarks, none, nil, true, outcomeSkipped, ReasonUnreadable},
		"conflict":                   {contested, none, nil, true, outcomeSkipped, ReasonContested},
		"orphan with conflict":       {contested, ended, nil, true, outcomeSkipped, ReasonContested},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := policy{ownership.Snapshot{
				Installation: "dev", InstalledAt: noon.Add(-time.Hour), MinAge: ownership.MinAge,
				OpenUIDs: map[string]bool{"living": true},
			}}
			c := candidate{instance: providers.Instance{
				ID: "a/b", UID: "u", Owner: "default/a", Installation: "dev", CreatedAt: noon.Add(-24 * time.Hour),
			}}
			if tc.change != nil {
				tc.change(&c)
			}
			got, decided := p.decideFromMarks(c)
			if !decided {
				got = p.decideFromOwner(c, tc.owner, tc.lookupErr, tc.orphans)
			}
			require.Equal(t, tc.want, got.outcome)
			require.Equal(t, tc.reason, got.reason)
			if got.outcome == outcomeSkipped || got.outcome == outcomeDeleting {
				require.NotEmpty(t, got.detail)
			}
		})
	}
}

func TestConflict_DetectsSharedOwnerOrUID(t *testing.T) {
	t.Parallel()
	inst := func(uid, owner string) providers.Instance {
		return providers.Instance{UID: uid, Owner: owner, Installation: "dev"}
	}
	deleting, foreign := inst("u", "default/a"), inst("u", "default/a")
	deleting.Deleting, foreign.Installation = true, "another"
	for name, tc := range map[string]struct {
		others    []providers.Instance
		contested []string
		want      bool
	}{
		"alone":                      {nil, nil, false},
		"unrelated":                  {[]providers.Instance{inst("v", "default/b")}, nil, false},
		"same owner":                 {[]providers.Instance{inst("v", "default/a")}, nil, true},
		"same UID":                   {[]providers.Instance{inst("u", "default/b")}, nil, true},
		"two without marks":          {[]providers.Instance{inst("", ""), inst("", "")}, nil, false},
		"duplicate is deleting":      {[]providers.Instance{deleting}, nil, false},
		"duplicate is foreign":       {[]providers.Instance{foreign}, nil, false},
		"same owner, other provider": {nil, claimKeys(inst("", "default/a")), true},
		"same UID, other provider":   {nil, claimKeys(inst("u", "")), true},
		"unrelated, other provider":  {nil, claimKeys(inst("v", "default/b")), false},
		"owner and UID swapped":      {[]providers.Instance{inst("default/a", "u")}, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			subject := inst("u", "default/a")
			claims := countClaims(append(tc.others, subject), "dev", tc.contested)
			require.Equal(t, tc.want, describeConflict(subject, claims) != "")
		})
	}
}
