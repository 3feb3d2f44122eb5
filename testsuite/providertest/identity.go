package providertest

import (
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func identityRows() []Row {
	return []Row{
		{
			Name: "CreateMarksTheInstance", Section: "2.1", run: createMarksTheInstance,
			Breaks: "GC finds instances by their marks, so an unmarked one leaks",
		},
		{
			Name: "LabelsNeverReplaceMarks", Section: "6", run: labelsNeverReplaceMarks,
			Breaks:  "GC attributes the instance to the wrong owner, or to none",
			Reports: []string{"kubernetes-sigs/cluster-api-provider-aws#4629"},
		},
		{
			Name: "ForeignUIDIsPermanent", Section: "2.1", run: foreignUIDIsPermanent,
			Breaks:  "two proxies share one instance, and deleting either removes it",
			Reports: []string{"paperclipinc/karpenter-provider-hetzner#53"},
		},
		{
			Name: "ForeignInstallationIsPermanent", Section: "2.1", run: foreignInstallationIsPermanent,
			Breaks: "two installations on one backend delete each other's instances",
		},
		{
			Name: "IDIsLocationAndName", Section: "6", run: idIsLocationAndName,
			Breaks: "callers parse the wrong name from the ID, or the ID splits a log line",
		},
		{
			Name: "IDIsSelfContained", Section: "2.1", Needs: "Lab.Reopen", run: idIsSelfContained,
			Breaks: "a restarted worker has only the ID and cannot find the instance",
		},
		{
			Name: "UIDAndCreatedAtAreReadBack", Section: "2.2", run: uidAndCreatedAtAreReadBack,
			Breaks: "GC trusts the UID and age, and deletes an instance that is being created",
		},
		{
			Name: "MarksSurviveARestart", Section: "2.2", Needs: "Lab.Reopen", run: marksSurviveARestart,
			Breaks: "marks held in memory are lost on restart, and GC sees an instance without a UID",
		},
	}
}

// requireMarks checks that found carries the marks of req.
func (f *fixture) requireMarks(req providers.CreateRequest, found providers.Instance, source string) {
	f.Helper()
	require.Equal(f, req.UID, found.UID, "UID in %s", source)
	require.Equal(f, req.Installation, found.Installation, "installation in %s", source)
	require.Equal(f, req.Owner, found.Owner, "owner in %s", source)
	require.Equal(f, req.SpecMark, found.SpecMark, "spec mark in %s", source)
}

func createMarksTheInstance(f *fixture) {
	req, id := f.createNew()
	if f.profile.GCMark == providers.MarkWindow {
		f.eventually(f.suite.RunningWithin, "the instance is marked", func() bool { return f.get(id).UID != "" })
	}
	f.requireMarks(req, f.get(id), "Get")
	f.requireMarks(req, f.waitListedOnce(req.UID), "ListByTag")
}

func labelsNeverReplaceMarks(f *fixture) {
	req := f.request()
	req.Labels = map[string]string{
		"team": "crawlers", providers.MarkUID: "stolen", providers.MarkInstallation: "elsewhere",
		providers.MarkManaged: "false", providers.MarkOwner: "nobody", providers.MarkSpec: "{}",
	}
	ctx, cancel := f.callContext()
	defer cancel()
	id, err := f.p.Create(ctx, req)
	if err != nil {
		require.ErrorIs(f, err, providers.ErrPermanent, "rejecting reserved labels must be Permanent")
		maps.DeleteFunc(req.Labels, func(key, _ string) bool { return providers.IsMark(key) })
		id = f.create(req)
	}
	f.requireMarks(req, f.get(id), "Get")
	f.requireMarks(req, f.waitListedOnce(req.UID), "ListByTag")
}

func foreignUIDIsPermanent(f *fixture) {
	req, id := f.createNew()
	other := req
	other.UID = req.UID + "-other"
	f.requireNameConflict(req, other)
	f.requireMarks(req, f.get(id), "Get, after a foreign Create")
}

func foreignInstallationIsPermanent(f *fixture) {
	req, id := f.createNew()
	other := req
	other.Installation = "elsewhere"
	f.requireNameConflict(req, other)
	f.requireMarks(req, f.get(id), "Get, after a foreign Create")
}

// requireNameConflict checks that creating req fails because holder owns the name.
func (f *fixture) requireNameConflict(holder, req providers.CreateRequest) {
	f.Helper()
	ctx, cancel := f.callContext()
	defer cancel()
	_, err := f.p.Create(ctx, req)
	f.requireForeignError(err, providers.Holder{UID: holder.UID, Installation: holder.Installation}, req)
}

// maxIDLength keeps an ID short enough for memos, URLs and tables.
const maxIDLength = 512

func idIsLocationAndName(f *fixture) {
	req, id := f.createNew()
	last := strings.LastIndex(id, "/") // the location may contain slashes
	require.True(f, last > 0 && last < len(id)-1, "%q is not <location>/<name>", id)
	name := id[last+1:]
	require.LessOrEqual(f, len(id), maxIDLength)
	invalid := func(r rune) bool { return r <= ' ' || r > '~' }
	require.False(f, strings.ContainsFunc(id, invalid), "%q must be printable ASCII without spaces", id)
	if f.profile.PrimaryKey == providers.KeyName {
		require.Equal(f, req.Name, name[strings.LastIndex(name, "/")+1:], "the name is the key")
	}
}

func idIsSelfContained(f *fixture) {
	req, id := f.createNew()
	other := f.suite.Lab.Reopen(f.hostT, f.p)
	found, err := f.tryGet(other, id)
	require.NoError(f, err)
	require.Equal(f, req.UID, found.UID)
	ctx, cancel := f.callContext()
	defer cancel()
	require.NoError(f, other.Delete(ctx, id))
	f.waitGone(id, ignoreInstance)
}

// clockSkew is how far the backend's clock may be from ours.
const clockSkew = time.Minute

func uidAndCreatedAtAreReadBack(f *fixture) {
	before := time.Now().Add(-clockSkew)
	req, id := f.createNew()
	after := time.Now().Add(clockSkew)
	found := f.get(id)
	require.Equal(f, req.UID, found.UID)
	require.True(f, found.CreatedAt.After(before) && found.CreatedAt.Before(after),
		"created at %s, which is not within %s of now", found.CreatedAt, clockSkew)
	require.True(f, found.CreatedAt.Equal(f.waitRunning(id, ignoreInstance).CreatedAt), "CreatedAt must not change")
	require.True(f, found.CreatedAt.Equal(f.waitListedOnce(req.UID).CreatedAt), "CreatedAt in the list")
}

func marksSurviveARestart(f *fixture) {
	req, id := f.createNew()
	before := f.get(id)
	other := f.suite.Lab.Reopen(f.hostT, f.p)
	found, err := f.tryGet(other, id)
	require.NoError(f, err)
	f.requireMarks(req, *found, "Get after a restart")
	require.True(f, before.CreatedAt.Equal(found.CreatedAt), "CreatedAt is %s, was %s", found.CreatedAt, before.CreatedAt)
	ctx, cancel := f.callContext()
	defer cancel()
	all, err := other.ListByTag(ctx)
	require.NoError(f, err)
	index := slices.IndexFunc(all, func(i providers.Instance) bool { return i.ID == id })
	require.GreaterOrEqual(f, index, 0, "the instance must be listed after a restart")
	f.requireMarks(req, all[index], "ListByTag after a restart")
}

// checkAddress returns an error if a Running instance has no valid IP.
func checkAddress(found providers.Instance) error {
	if found.State != providers.StateRunning {
		return nil
	}
	if _, err := netip.ParseAddr(found.IP); err != nil {
		return errors.New("an instance is Running with the IP " + `"` + found.IP + `"`)
	}
	return nil
}
