package main

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

func TestAdmin_ValidatesFaults(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]int{
		"stockout?zone=us-central1-a":            http.StatusNoContent,
		"cut?zone=us-central1-a":                 http.StatusNoContent,
		"late?failure=op-quota":                  http.StatusNoContent,
		"answer?method=instances.*&case=get-429": http.StatusNoContent,
		"answer?case=none":                       http.StatusBadRequest,
		"late?failure=get-429":                   http.StatusBadRequest,
		"preempt?zone=us-central1-a&name=none":   http.StatusNoContent,
		"late?failure=op-quota&times=-1":         http.StatusBadRequest,
		"heal":                                   http.StatusNoContent,
		"sleep":                                  http.StatusNotFound,
	} {
		mux := http.NewServeMux()
		mux.Handle("POST /admin/{fault}", admin(gcefake.New(gcefake.Options{})))
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/admin/"+path, nil))
		require.Equal(t, want, w.Code, path)
	}
}

func TestAdmin_FailsDeletesLateUntilHealed(t *testing.T) {
	t.Parallel()
	cloud := gcefake.New(gcefake.Options{})
	cloud.Plant(gcefake.Place{Zone: gcefake.CapturedZone, Name: "a"}, &computepb.Instance{})
	mux := http.NewServeMux()
	mux.Handle("/", cloud)
	mux.Handle("POST /admin/{fault}", admin(cloud))
	send := func(method, path string) int {
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(method, path, nil))
		return w.Code
	}
	const instance = "/compute/v1/projects/" + gcefake.CapturedProject + "/zones/" + gcefake.CapturedZone + "/instances/a"

	send(http.MethodPost, "/admin/late?method=instances.delete&failure=op-internal&times=0")
	for range 2 {
		require.Equal(t, http.StatusOK, send(http.MethodDelete, instance))
		require.Equal(t, http.StatusOK, send(http.MethodGet, instance))
	}

	send(http.MethodPost, "/admin/heal")
	require.Equal(t, http.StatusOK, send(http.MethodDelete, instance))
	require.Equal(t, http.StatusNotFound, send(http.MethodGet, instance))
}
