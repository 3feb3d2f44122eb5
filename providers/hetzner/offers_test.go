package hetzner_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/hetzner"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

func fallBackOn(types ...string) func(*hetzner.Config) {
	return func(c *hetzner.Config) { c.FallbackMachineTypes = types }
}

func TestFallback_IsUsedOnlyWhileNoLocationHasTheType(t *testing.T) {
	t.Parallel()
	for _, stock := range []hcloudfake.Stock{hcloudfake.SoldOut, hcloudfake.Unsupported} {
		f := newFixture(t, hcloudfake.Options{})
		f.configure(fallBackOn("cpx12", "cx33"))
		typeOf := func(name string) string {
			f.create(request(name))
			return f.Spec(name).ServerType
		}
		f.SetStock("cx23", stock, "fsn1", "nbg1")
		require.Equal(t, []string{"cx23", "cx23", "cx23"}, []string{typeOf("a"), typeOf("b"), typeOf("c")})
		f.SetStock("cx23", stock)
		require.Equal(t, "cpx12", typeOf("d"))
		f.sent()
		require.Equal(t, "cpx12", typeOf("e"))
		require.Equal(t, []string{postServer}, f.sent(), "refused offers are not repeated")
		f.SetStock("cpx12", stock)
		require.Equal(t, "cx33", typeOf("f"))

		f.SetStock("cx23", hcloudfake.Unadvertised)
		f.clock.advance(time.Minute)
		require.Equal(t, "cx23", typeOf("g"))
	}
}

func TestFallback_DoesNotReplaceATypeThatTheProxyNames(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{NewAccount: true})
	f.configure(fallBackOn("cpx12"))
	req := request("a")
	req.Placement.MachineType = "cx23"
	err := f.createError(req)
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, "sold out: cx23 in fsn1, hel1, nbg1: error during placement (resource_unavailable)")
	require.ErrorContains(t, err, "fallbackMachineTypes and leave placement.machineType empty")
}

func TestFallback_SkipsTypesThatCannotWork(t *testing.T) {
	t.Parallel()
	for image, want := range map[string]string{"ubuntu-24.04": "cax11", "4711": "cpx12"} {
		f := newFixture(t, hcloudfake.Options{NewAccount: true})
		f.cfg.Image = image
		f.configure(fallBackOn("cx11", "cpx11", "cax11", "cpx12"))
		f.create(request("a"))
		require.Equal(t, want, f.Spec("a").ServerType, image)
		f.sent()
		f.create(request("b"))
		require.Equal(t, []string{postServer}, f.sent(), image)
	}
}

func TestFallback_ThatCannotWorkLeavesAShortageRetryable(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{NewAccount: true})
	f.cfg.Image = "4711"
	f.configure(fallBackOn("cax11", "cx11"))
	err := f.createError(request("a"))
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, `cax11 in fsn1, hel1, nbg1: image "4711" is for x86, but cax11 is arm`)
	require.ErrorContains(t, err, "cx11 in fsn1, hel1, nbg1: the server type does not exist")
}

func TestFallback_RetryAdoptsTheServerAndLogsItsType(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{NewAccount: true})
	f.configure(fallBackOn("cpx12"))
	require.ErrorContains(t, func() error {
		defer f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
			f.Faults.Next.ServeHTTP(w, r)
			if isCreate(r) && len(f.Resources()) > 2 { // more than the firewall and the key
				panic(http.ErrAbortHandler)
			}
		})()
		return f.createError(request("a"))
	}(), "Transient")
	f.SetStock("cx23", hcloudfake.InStock)
	f.clock.advance(time.Minute)

	var log bytes.Buffer
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: providers.LevelOutcome}))
	_, err := f.p.Create(providers.WithLogger(t.Context(), logger), request("a"))
	require.NoError(t, err)
	require.Len(t, f.list(), 1)
	require.Contains(t, log.String(), "machineType=cpx12 location="+f.Spec("a").Location)
}

func TestFallback_IsReachedWhenCapacityRunsOutDuringTheBoot(t *testing.T) {
	t.Parallel()
	for _, removed := range []bool{false, true} {
		f := newFixture(t, hcloudfake.Options{BootTime: time.Second})
		f.configure(fallBackOn("cpx12"))
		req := request("a")
		for range 3 { // one for each location
			f.FailNext(hcloudfake.Failure{Code: "resource_unavailable", Message: "no host", Remove: removed})
			id := f.create(req)
			require.Equal(t, "cx23", f.Spec("a").ServerType)
			f.clock.advance(time.Second)
			require.ErrorIs(t, f.getError(id), providers.ErrQuotaExceeded)
			f.delete(id)
			f.clock.advance(5 * time.Minute)
			req.Attempt++
		}
		f.create(req)
		require.Equal(t, "cpx12", f.Spec("a").ServerType)
		f.SetStock("cpx12", hcloudfake.SoldOut)
		f.create(request("b"))
		require.Equal(t, "cx23", f.Spec("b").ServerType, "it is still tried, but last")
	}
}

func TestUnsupportedLocation_IsAShortageWhileTheTypeListsIt(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.SetStock("cx23", hcloudfake.Unsupported)
	f.DeprecateType("cx23", f.clock.now().Add(time.Minute))
	for i := range 100 {
		err := f.createError(request(fmt.Sprint("proxy-", i)))
		require.ErrorIs(t, err, providers.ErrQuotaExceeded)
		require.NotContains(t, err.Error(), "image")
	}
	require.Less(t, len(f.sent()), 110, "one lookup of the name for each, and little else")

	f.clock.advance(time.Minute)
	err := f.createError(request("a"))
	require.ErrorIs(t, err, providers.ErrPermanent, "the type has been withdrawn")
	require.ErrorContains(t, err, "Permanent: cx23 in fsn1, hel1, nbg1: unsupported location for server type")
}

func TestCreate_IsNotPermanentWhileTheCatalogFails(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]http.HandlerFunc{
		"down": reply(http.StatusBadGateway, ""), "empty JSON": reply(http.StatusOK, "{}"),
	} {
		f := newFixture(t, hcloudfake.Options{})
		f.configure(fallBackOn("cpx12"))
		f.SetStock("cx23", hcloudfake.Unsupported)
		restore := f.answer("/v1/server_types", fault)
		f.create(request("a"))
		f.SetStock("cpx12", hcloudfake.Unsupported)
		assert.ErrorIs(t, f.createError(request("b")), providers.ErrQuotaExceeded, name)
		restore()

		for image, path := range map[string]string{"plan9": "/v1/images", "9": "/v1/images/9"} {
			req := request("b")
			req.Placement.Image = image
			restore := f.answer(path, fault)
			assert.ErrorIs(t, f.createError(req), providers.ErrTransient, name, path)
			restore()
		}
	}
}

func TestCreate_NamesTheImageOnlyWhenItIsAtFault(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
		if isCreate(r) {
			reply(http.StatusUnprocessableEntity, `{"error":{"code":"invalid_input","message":"too many labels"}}`)(w, r)
		} else {
			f.Faults.Next.ServeHTTP(w, r)
		}
	})
	err := f.createError(request("a"))
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "too many labels")
	require.NotContains(t, err.Error(), "image")
}

func TestNewAccount_HoldsFiveServersAndReplacesThemAtOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{NewAccount: true, DetachTime: time.Minute})
	f.configure(fallBackOn("cpx12", "cx33"))
	var ids []string
	for i := range 5 {
		ids = append(ids, f.create(request(fmt.Sprint("old-", i))))
	}
	f.sent()
	err := f.createError(request("surge"))
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, "server limit reached (resource_limit_exceeded); the limit covers all projects")
	require.Equal(t, []string{postServer, listServers}, f.sent(), "no other type or location can help")
	for i, id := range ids { // the old addresses still count, but a server needs only one of the ten
		f.delete(id)
		f.create(request(fmt.Sprint("new-", i)))
	}
}

func TestMachineType_OutlastsAFallbackAndAChangeOfTheDefault(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.configure(fallBackOn("cpx12"))
	want := map[string]string{f.create(request("a")): "cx23"}
	f.SetStock("cx23", hcloudfake.SoldOut)
	want[f.create(request("b"))] = "cpx12"
	f.configure(func(c *hetzner.Config) { c.MachineType = "cx33" })
	want[f.create(request("c"))] = "cx33"

	listed := f.list()
	require.Len(t, listed, len(want))
	for _, i := range listed {
		require.Equal(t, want[i.ID], i.MachineType, "listed")
		require.Equal(t, want[i.ID], f.get(i.ID).MachineType)
	}
}
