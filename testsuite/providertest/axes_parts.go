package providertest

import (
	"context"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// axesPartRows covers the list-partial, quota and not-found axes.
func axesPartRows() []Row {
	return []Row{
		{
			Name: "PartIsMissedWhole", Section: "4.7", Needs: "Lab.Part", run: partIsMissedWhole,
			applies: when(func(p providers.Profile) bool { return p.ListPartial == providers.ListFailWhole },
				"the list omits unreachable parts"),
			Breaks: "the drift sweep treats every instance in the unreachable part as lost",
		},
		{
			Name: "PartIsLeftOutByName", Section: "4.7", Needs: "Lab.Part Inventory", run: partIsLeftOutByName,
			applies: when(func(p providers.Profile) bool { return p.ListPartial == providers.ListOmitUnreachable },
				"an unreachable part fails the list"),
			Breaks: "one unreachable host blocks GC on all others, or the outage goes unnoticed",
		},
		{
			Name: "LeftOutIsLogged", Section: "4.7", Needs: "Lab.Part", run: leftOutIsLogged,
			applies: when(func(p providers.Profile) bool {
				return p.ListPartial == providers.ListOmitUnreachable && p.Logging != providers.LoggingNone
			}, "an unreachable part fails the list, or logging is off"),
			Breaks: "nothing in the log explains why orphans remain",
		},
		{
			Name: "CutOffPartIsNeverNotFound", Section: "4.9", Needs: "Lab.Part", run: cutOffPartIsNeverNotFound,
			Breaks: "a partial outage duplicates every affected instance",
		},
		{
			Name: "OnlyTheInstanceCountsAsMissing", Section: "4.9", Needs: "Lab.Confuse", run: onlyTheInstanceIsMissing,
			Breaks: "an unrelated 404 makes the workflow duplicate or abandon an instance",
		},
		{
			Name: "NoCapacityHasItsClass", Section: "4.8", Needs: "Lab.Exhaust", run: noCapacityHasItsClass,
			Breaks: "creates are retried too often, or not at all once capacity returns",
			Reports: []string{
				"gardener/machine-controller-manager#977", "gardener/machine-controller-manager#181",
				"kubermatic/machine-controller#2080",
			},
		},
	}
}

// createInAndOutsidePart creates one instance inside Lab.Part and one outside it.
func (f *fixture) createInAndOutsidePart() (in, out string) {
	f.Helper()
	req := f.request()
	f.suite.Lab.Part.Place(&req)
	in = f.create(req)
	_, out = f.createNew()
	return in, out
}

func leftOutIsLogged(f *fixture) {
	f.createInAndOutsidePart()
	heal := f.disconnectPart()
	defer heal()
	rec := new(capture)
	_, err := f.p.ListByTag(providers.WithLogger(f.Context(), rec.logger()))
	require.NoError(f, err)
	require.Contains(f, rec.output(), f.suite.Lab.Part.Name, "the log must name the omitted part")
}

func (f *fixture) disconnectPart() (heal func()) { return f.suite.Lab.Part.Cut(f.hostT, f.p) }

func (f *fixture) listedIDs(all []providers.Instance) (ids []string) {
	for _, i := range all {
		ids = append(ids, i.ID)
	}
	return ids
}

func partIsMissedWhole(f *fixture) {
	in, out := f.createInAndOutsidePart()
	heal := f.disconnectPart()
	defer heal()
	_, err := f.p.ListByTag(f.Context())
	f.requireError(err, providers.OpList, providers.ErrTransient)
	heal()
	require.Subset(f, f.listedIDs(f.list()), []string{in, out}, "the instance must survive the fault")
}

func partIsLeftOutByName(f *fixture) {
	in, out := f.createInAndOutsidePart()
	heal := f.disconnectPart()
	defer heal()
	ids := f.listedIDs(f.list())
	require.Contains(f, ids, out, "reachable instances must be listed")
	require.NotContains(f, ids, in)
	inventory := f.inventory()
	require.Contains(f, inventory.Omitted, f.suite.Lab.Part.Name, "the inventory must name the omitted part")
	require.NotContains(f, f.listedIDs(inventory.Instances), in)
	heal()
	require.Subset(f, f.listedIDs(f.list()), []string{in, out}, "the instance must survive the fault")
	require.NotContains(f, f.inventory().Omitted, f.suite.Lab.Part.Name)
}

func cutOffPartIsNeverNotFound(f *fixture) {
	in, out := f.createInAndOutsidePart()
	req := f.request()
	f.suite.Lab.Part.Place(&req)
	lost := f.create(req)
	f.delete(lost)
	f.waitGone(lost, ignoreInstance)
	heal := f.disconnectPart()
	defer heal()
	for _, id := range []string{in, lost} {
		_, err := f.tryGet(f.p, id)
		f.requireError(err, providers.OpGet, providers.ErrTransient)
	}
	if _, err := f.tryGet(f.p, out); err != nil {
		f.requireError(err, providers.OpGet, providers.ErrTransient)
	}
	heal()
	require.Equal(f, in, f.get(in).ID, "the instance must survive the fault")
}

func onlyTheInstanceIsMissing(f *fixture) {
	req, id := f.createNew()
	restore := f.suite.Lab.Confuse(f.hostT, f.p)
	defer restore()
	for _, c := range f.calls(req, id) {
		err := c.run(f.Context())
		require.Error(f, err, "%s while an unrelated resource is missing", c.op)
		require.NotErrorIs(f, err, providers.ErrNotFound, "%s while an unrelated resource is missing", c.op)
	}
	restore()
	require.False(f, f.get(id).Deleting, "the instance must survive the fault")
}

const exhaustedAttempts = 3

func noCapacityHasItsClass(f *fixture) {
	restore := f.suite.Lab.Exhaust(f.hostT, f.p)
	defer restore()
	class := providers.ErrTransient
	if f.profile.Quota == providers.QuotaDetected {
		class = providers.ErrQuotaExceeded
	}
	req := f.request()
	for range exhaustedAttempts {
		f.requireError(f.createError(req), providers.OpCreate, class)
		if f.suite.Lab.Leftovers != nil {
			require.Empty(f, f.suite.Lab.Leftovers(f.hostT, f.p, req.UID), "a create without capacity left resources behind")
		}
		req.Attempt++
	}
	if f.profile.Quota == providers.QuotaAbsent && f.suite.Checker {
		f.requireCapacityDetails(f.Context())
	}
	restore()
	f.waitRunning(f.create(req), ignoreInstance)
}

// createError returns the error of a create that fails synchronously or asynchronously. In the
// second case it also deletes the failed instance.
func (f *fixture) createError(req providers.CreateRequest) error {
	f.Helper()
	ctx, cancel := f.callContext()
	defer cancel()
	id, err := f.p.Create(ctx, req)
	if err != nil {
		return err
	}
	f.eventually(f.suite.RunningWithin, "the create fails", func() bool {
		_, err = f.tryGet(f.p, id)
		return err != nil
	})
	f.delete(id)
	f.waitGone(id, ignoreInstance)
	return err
}

// requireCapacityDetails checks that a provider without quota errors reports capacity in Check.
func (f *fixture) requireCapacityDetails(ctx context.Context) {
	f.Helper()
	for _, status := range f.checker().Check(ctx) {
		if len(status.Details) > 0 {
			return
		}
	}
	require.Fail(f, "capacity is not reported", "a provider without quota errors must return details from Check")
}
