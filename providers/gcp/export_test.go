package gcp

import (
	"context"
	"net/http"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// SetPollTimeout makes Create and Delete poll quickly, for at most total.
func SetPollTimeout(p providers.Provider, total time.Duration) {
	p.(*Provider).poll = poller{minInterval: time.Millisecond, maxInterval: 20 * time.Millisecond, timeout: total}
}

// SetCallTimeout changes the timeout of API calls. No call may be in flight.
func SetCallTimeout(p providers.Provider, timeout time.Duration) (restore func()) {
	r := p.(*Provider).api.(*restAPI)
	before := r.timeout
	r.timeout = timeout
	return func() { r.timeout = before }
}

func SetClock(p providers.Provider, now func() time.Time) { p.(*Provider).now = now }

// WatchRequests calls observe with the context of every later request.
func WatchRequests(t *testing.T, p providers.Provider, observe func(context.Context)) {
	t.Helper()
	r := p.(*Provider).api.(*restAPI)
	before := r.roundTripper
	r.roundTripper = roundTrip(func(request *http.Request) (*http.Response, error) {
		observe(request.Context())
		return before.RoundTrip(request)
	})
	require.NoError(t, r.connect(t.Context(), r.roundTripper))
}

// Build returns the instance that Create would insert.
func Build(t *testing.T, p providers.Provider, req providers.CreateRequest, zone string) *computepb.Instance {
	t.Helper()
	built, err := p.(*Provider).buildInstance(req, zone)
	require.NoError(t, err)
	return built
}

const (
	MaxUserData       = maxUserData
	MaxBinaryUserData = maxBinaryUserData
)

func RequiredPermissions(p providers.Provider) (names []string) {
	for _, perm := range p.(*Provider).settings.requiredPermissions() {
		names = append(names, perm.name)
	}
	return names
}

// ListUnfiltered returns the instances of a listing, whether or not they have the installation's marks.
func ListUnfiltered(t *testing.T, p providers.Provider) (all []providers.Instance) {
	t.Helper()
	keep := func(ref instanceRef, i *computepb.Instance) (listEntry, bool) {
		entry, _ := p.(*Provider).toEntry(ref, i)
		return entry, true
	}
	listed, err := p.(*Provider).api.listInstances(t.Context(), "", 0, keep)
	require.NoError(t, err)
	for _, found := range listed.found {
		all = append(all, found.item.Instance)
	}
	return all
}

// ClassOfRuleLookup returns the class of the error that reading a firewall rule gives.
func ClassOfRuleLookup(t *testing.T, p providers.Provider, name string) providers.Class {
	t.Helper()
	_, err := p.(*Provider).api.getRule(t.Context(), p.(*Provider).settings.Project, name)
	require.Error(t, err)
	return classify(err, callInfo{providers.OpGet, "global/firewalls/" + name})
}
