package fleettest

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/apiretry"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
)

const proxiesPath = "/v1/namespaces/default/proxies"

// ProxyPath returns the API path of a proxy in the default namespace.
func ProxyPath(name string) string { return proxiesPath + "/" + name }

// API is a JSON client with helpers for the proxies in the default namespace. Get, List and
// Endpoints return the zero value when the request fails, so that tests can poll them.
//
// It retries after a 429 or 503, as package apiretry describes. A test about those statuses passes
// them to Expect or uses WithoutRetries.
type API struct {
	T           *testing.T
	URL         string
	Token       string        // optional bearer token
	RetryLimit  time.Duration // see apiretry.Client.Limit
	WaitTimeout time.Duration // for WaitRunning and WaitGone
}

// NewAPI returns a client for a base URL.
func NewAPI(t *testing.T, url string) API {
	return API{T: t, URL: url, RetryLimit: Timeout, WaitTimeout: Timeout}
}

// WithoutRetries returns a client that sends each request once.
func (a API) WithoutRetries() API {
	a.RetryLimit = 0
	return a
}

// Call sends body as JSON, unless it is nil. On a network error it returns status 0 and the
// error text.
func (a API) Call(method, path string, body any) (status int, response []byte) {
	a.T.Helper()
	client := apiretry.Client{HTTP: &http.Client{Transport: ownhttp.Transport, Timeout: Timeout}, Limit: a.RetryLimit}
	res, err := client.Do(a.newRequest(method, path, body))
	if err != nil {
		return 0, []byte(err.Error())
	}
	defer res.Body.Close()
	if response, err = io.ReadAll(res.Body); err != nil {
		return 0, []byte(err.Error())
	}
	return res.StatusCode, response
}

func (a API) newRequest(method, path string, body any) *http.Request {
	a.T.Helper()
	var content io.Reader
	if body != nil {
		raw, err := json.Marshal(body)
		require.NoError(a.T, err)
		content = bytes.NewReader(raw)
	}
	req, err := http.NewRequestWithContext(a.T.Context(), method, a.URL+path, content)
	require.NoError(a.T, err)
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if a.Token != "" {
		req.Header.Set("Authorization", "Bearer "+a.Token)
	}
	return req
}

// Expect is like Call but requires the status want.
func (a API) Expect(want int, method, path string, body any) []byte {
	a.T.Helper()
	if want == http.StatusServiceUnavailable || want == http.StatusTooManyRequests {
		a = a.WithoutRetries()
	}
	status, response := a.Call(method, path, body)
	require.Equal(a.T, want, status, "%s %s: %s", method, path, response)
	return response
}

// Status returns the status of a GET request.
func (a API) Status(path string) int {
	status, _ := a.Call(http.MethodGet, path, nil)
	return status
}

// Ready reports whether /readyz succeeds.
func (a API) Ready() bool { return a.WithoutRetries().Status("/readyz") == http.StatusOK }

// GetJSON reports whether a GET request returns 200, and if so decodes the response into out.
func (a API) GetJSON(path string, out any) bool {
	a.T.Helper()
	status, body := a.Call(http.MethodGet, path, nil)
	if status != http.StatusOK {
		return false
	}
	require.NoError(a.T, json.Unmarshal(body, out), "%s", body)
	return true
}

// Put creates or updates a proxy.
func (a API) Put(name string, spec v1.ProxySpec) (status int, response []byte) {
	return a.Call(http.MethodPut, ProxyPath(name), map[string]any{"spec": spec})
}

// Create creates a proxy that must not exist yet.
func (a API) Create(name string, spec v1.ProxySpec) {
	a.T.Helper()
	a.Expect(http.StatusCreated, http.MethodPut, ProxyPath(name), map[string]any{"spec": spec})
}

// Delete starts the deletion of a proxy.
func (a API) Delete(name string) {
	a.T.Helper()
	a.Expect(http.StatusAccepted, http.MethodDelete, ProxyPath(name), nil)
}

// Get returns a proxy.
func (a API) Get(name string) (p v1.Proxy) {
	a.GetJSON(ProxyPath(name), &p)
	return p
}

// List returns the first page of proxies. It is eventually consistent.
func (a API) List() []v1.Proxy {
	var list struct{ Items []v1.Proxy }
	a.GetJSON(proxiesPath, &list)
	return list.Items
}

// Endpoints returns the proxy URLs in discovery. It returns nil only if the request fails.
func (a API) Endpoints() []string {
	status, body := a.Call(http.MethodGet, "/v1/discovery?format=txt", nil)
	if status != http.StatusOK {
		return nil
	}
	return append([]string{}, strings.Fields(string(body))...)
}

// WaitRunning waits until both Get and List show a proxy as running, and returns it.
func (a API) WaitRunning(name string) (p v1.Proxy) {
	a.T.Helper()
	listed := func(item v1.Proxy) bool {
		return item.Metadata.UID == p.Metadata.UID && item.Status.Phase == v1.PhaseRunning
	}
	require.Eventually(a.T, func() bool {
		p = a.Get(name)
		return p.Status.Phase == v1.PhaseRunning && p.Status.IP != "" && slices.ContainsFunc(a.List(), listed)
	}, a.WaitTimeout, Tick, "%s is not running", name)
	return p
}

// WaitGone waits until a proxy returns 404 and has left List.
func (a API) WaitGone(name string) {
	a.T.Helper()
	listed := func(item v1.Proxy) bool { return item.Metadata.Name == name }
	require.Eventually(a.T, func() bool {
		return a.Status(ProxyPath(name)) == http.StatusNotFound && !slices.ContainsFunc(a.List(), listed)
	}, a.WaitTimeout, Tick, "%s still exists", name)
}

// WaitListed waits until the eventually consistent list has n proxies.
func (a API) WaitListed(n int) {
	a.T.Helper()
	Eventually(a.T, func() bool { return len(a.List()) == n })
}
