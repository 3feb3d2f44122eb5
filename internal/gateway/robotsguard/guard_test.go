package robotsguard

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/robots"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

// testFetcher gives the results that a test has set, and can use no exit that has been refused.
type testFetcher struct {
	exitErr, fetchErr error
	text              string

	exitWaits atomic.Int32
	plan      Plan // of the latest fetch
}

func (f *testFetcher) AwaitExit(context.Context) error {
	f.exitWaits.Add(1)
	return f.exitErr
}

func (f *testFetcher) Fetch(_ context.Context, plan Plan) (*robots.File, error) {
	f.plan = plan
	return robots.Parse(f.text, plan.Agent), f.fetchErr
}

func (*testFetcher) CanUse(robots.Exits) bool { return false }

func newGuard(f Fetcher) (*Guard, Request) {
	origin := robots.Origin{Target: target.Target{Host: "shop.invalid", Port: 80}}
	return New(robots.NewCache(), Settings{InUse: true}), Request{Origin: origin, Fetcher: f, AddWait: func(time.Time) {}}
}

func TestGuard_ForgetsItsFilesOnceNoRuleObeysThem(t *testing.T) {
	t.Parallel()
	g, r := newGuard(&testFetcher{text: "User-agent: *\nDisallow: /private"})
	_, err := g.CheckPage(t.Context(), r, "/private")
	require.ErrorContains(t, err, "disallows this URL")
	g.Configure(Settings{InUse: true})
	require.True(t, g.DisallowsPaths(r.Origin))
	g.Configure(Settings{})
	require.False(t, g.DisallowsPaths(r.Origin))
}

func TestGuard_AsksForARefusedFileOnlyThroughTheExitOfAStickyID(t *testing.T) {
	t.Parallel()
	f := &testFetcher{fetchErr: &robots.Failure{RefusedStatus: http.StatusForbidden, RefusedExits: []string{"a"}}}
	g, r := newGuard(f)
	r.Session = "cart"
	_, err := g.CheckTunnel(t.Context(), r)
	require.NoError(t, err)
	require.Equal(t, "cart", f.plan.Session)
	require.Equal(t, 1, f.plan.MaxExits)
}

func TestGuard_DoesNotRepeatAFailedRenewalAtEachReview(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &testFetcher{exitErr: errors.New("no exit")}
		g, r := newGuard(f)
		go g.Run(t.Context())
		for range 2 * robots.RetryInterval / time.Second {
			require.True(t, g.ReviewTunnel(r, "a"))
			<-time.After(time.Second)
			synctest.Wait()
		}
		require.EqualValues(t, 2, f.exitWaits.Load())
	})
}
