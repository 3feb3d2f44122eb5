package providertest

import (
	"context"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// axesCallRows covers the credentials, client-kind and timeouts axes.
func axesCallRows() []Row {
	return []Row{
		{
			Name: "CredentialsAreReadAtTheCall", Section: "4.14", Needs: "Lab.Mount", run: credentialsAreReadAtTheCall,
			applies: when(func(p providers.Profile) bool { return p.Credentials != providers.CredentialsNone },
				"there are no credentials"),
			Breaks:  "a late or rotated Secret requires restarting every worker",
			Reports: []string{"kubernetes-sigs/cluster-api-provider-vsphere#1275"},
		},
		{
			Name: "RefusedCredentialIsNeverNotFound", Section: "2.2", Needs: "Lab.Refuse", run: refusedIsNeverNotFound,
			applies: when(func(p providers.Profile) bool { return p.Credentials != providers.CredentialsNone },
				"there are no credentials"),
			Breaks: "a revoked credential duplicates the whole fleet, or completes proxies that still have instances",
		},
		{
			Name: "CancelledCallLeavesOthersAlone", Section: "4.15", Needs: "Lab.Stall", run: cancelledCallLeavesOthers,
			Breaks: "one activity timeout closes the connection that all calls share",
		},
		{
			Name: "StalledCallIsGivenUp", Section: "4.16", Needs: "Lab.Stall Lab.CallWithin", run: stalledCallIsGivenUp,
			applies: when(func(p providers.Profile) bool { return p.Timeouts == providers.TimeoutsPerCall },
				"calls are bounded by their context only"),
			Breaks: "an unresponsive backend holds every activity slot until the activities time out",
		},
	}
}

func credentialsAreReadAtTheCall(f *fixture) {
	mount := func(c Credential) { f.suite.Lab.Mount(f.hostT, f.p, c) }
	mount(CredentialMissing)
	f.requireCallsFail("no credential", f.missingCredentialClasses()...)
	if f.profile.Credentials == providers.CredentialsMountedFiles {
		mount(CredentialUnreadable)
		f.requireCallsFail("an unreadable credential", providers.ErrPermanent)
	}
	mount(CredentialRotated)
	req, id := f.createNew()
	if f.profile.Credentials != providers.CredentialsEnvironment {
		mount(CredentialRotated)
		require.Equal(f, id, f.create(req), "after a second rotation")
	}
	require.Equal(f, req.UID, f.waitListedOnce(req.UID).UID)
}

// missingCredentialClasses returns the error classes allowed when the credential is missing. A
// file or identity may appear later, but an environment variable needs a restart.
func (f *fixture) missingCredentialClasses() []providers.Class {
	if f.profile.Credentials == providers.CredentialsEnvironment {
		return []providers.Class{providers.ErrTransient, providers.ErrPermanent}
	}
	return []providers.Class{providers.ErrTransient}
}

// requireCallsFail checks that Create and ListByTag fail with one of the classes.
func (f *fixture) requireCallsFail(scenario string, classes ...providers.Class) {
	f.Helper()
	_, createErr := f.p.Create(f.Context(), f.request())
	_, listErr := f.p.ListByTag(f.Context())
	for op, err := range map[string]error{providers.OpCreate: createErr, providers.OpList: listErr} {
		require.Error(f, err, "%s with %s", op, scenario)
		require.Contains(f, classes, providers.ClassOf(err), "%s with %s: %v", op, scenario, err)
		f.requireError(err, op, providers.ClassOf(err))
	}
}

func refusedIsNeverNotFound(f *fixture) {
	req, id := f.createNew()
	restore := f.suite.Lab.Refuse(f.hostT, f.p)
	defer restore()
	for _, c := range f.calls(req, id) {
		err := c.run(f.Context())
		require.Error(f, err, "%s with a rejected credential", c.op)
		require.NotErrorIs(f, err, providers.ErrNotFound, "%s with a rejected credential", c.op)
		require.NotErrorIs(f, err, providers.ErrQuotaExceeded, "%s with a rejected credential", c.op)
		f.requireError(err, c.op, providers.ClassOf(err))
	}
	restore()
	require.False(f, f.get(id).Deleting, "the instance must survive the fault")
}

func cancelledCallLeavesOthers(f *fixture) {
	err := f.cancelDuringGet(func(ctx context.Context, id string) error { _, err := f.p.Get(ctx, id); return err })
	f.requireError(err, providers.OpGet, providers.ErrTransient)
}

// cancelDuringGet stalls the backend, starts a Get and toCancel, and cancels the latter. The Get
// must keep waiting until the backend responds. It returns the error of toCancel.
func (f *fixture) cancelDuringGet(toCancel func(ctx context.Context, id string) error) error {
	f.Helper()
	_, id := f.createNew()
	release := sync.OnceFunc(f.suite.Lab.Stall(f.hostT, f.p))
	defer release()
	waiting, done := make(chan error, 1), make(chan error, 1)
	go func() { _, err := f.p.Get(f.Context(), id); waiting <- err }()
	ctx, cancel := context.WithCancel(f.Context())
	defer cancel()
	go func() { done <- toCancel(ctx, id) }()
	<-time.After(f.suite.Poll) // let both calls reach the backend
	cancel()
	cancelErr := f.awaitResult("a call", done)
	select {
	case err := <-waiting:
		require.Fail(f, "concurrent Get returned early", "it was aborted by the cancelled call: %v", err)
	case <-time.After(f.suite.Poll):
	}
	release()
	require.NotErrorIs(f, f.awaitResult(providers.OpGet, waiting), providers.ErrNotFound, "after the backend resumes")
	f.get(id)
	return cancelErr
}

func stalledCallIsGivenUp(f *fixture) {
	_, id := f.createNew()
	calls := f.calls(f.request(), id)
	release := f.suite.Lab.Stall(f.hostT, f.p)
	defer release()
	for _, c := range calls {
		ctx, cancel := context.WithCancel(f.Context())
		defer cancel()
		result := make(chan error, 1)
		go func() { result <- c.run(ctx) }()
		timeout := time.NewTimer(f.suite.Lab.CallWithin)
		defer timeout.Stop()
		select {
		case err := <-result:
			f.requireError(err, c.op, providers.ErrTransient)
		case <-timeout.C:
			require.Fail(f, "call did not return", "%s waited for the backend longer than %s", c.op, f.suite.Lab.CallWithin)
		}
	}
}
