package cloudapi_test

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

const (
	token  = "dummy-s3cret"
	apiURL = "http://127.0.0.1/v2/servers"
)

// api is the Budget and the Next of its transport. It opens no connection.
type api struct {
	transport *cloudapi.Transport
	received  []string // the Authorization of each request

	pacing, latency time.Duration
	refusal         error
	status          int
	body            io.Reader
}

func newAPI(t *testing.T, status int, body string) *api {
	t.Helper()
	a := &api{status: status, body: strings.NewReader(body)}
	a.transport = &cloudapi.Transport{TokenFile: writeToken(t, token+"\n"), Timeout: time.Minute, Budget: a, Next: a}
	return a
}

func writeToken(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func (a *api) Acquire(context.Context) error {
	<-time.After(a.pacing)
	return a.refusal
}

func (*api) Observe(response *http.Response) error {
	if response.StatusCode == http.StatusTooManyRequests {
		return cloudapi.Throttled("slow down", time.Second)
	}
	return nil
}

func (a *api) RoundTrip(r *http.Request) (*http.Response, error) {
	a.received = append(a.received, r.Header.Get("Authorization"))
	select {
	case <-time.After(a.latency):
	case <-r.Context().Done():
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return &http.Response{
		StatusCode: a.status, Header: http.Header{"Location": {"/login"}}, Body: io.NopCloser(a.body), Request: r,
	}, nil
}

// post returns the response's body and its Request.
func (a *api) post(t *testing.T) (string, *http.Request, error) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, apiURL, strings.NewReader("user-data"))
	require.NoError(t, err)
	r.Header.Set("Authorization", "Bearer from-the-sdk")
	response, err := (&http.Client{Transport: a.transport}).Do(r)
	require.Equal(t, "Bearer from-the-sdk", r.Header.Get("Authorization"), "the caller's request is not changed")
	if err != nil {
		return "", nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), response.Request, err
}

func TestTransport_SendsTheCurrentTokenAndKeepsSecretsOutOfTheResponse(t *testing.T) {
	t.Parallel()
	a := newAPI(t, http.StatusUnauthorized, "unknown token "+token+strings.Repeat(".", 1<<20))
	body, request, err := a.post(t)
	require.NoError(t, err)
	require.Len(t, body, 64<<10)
	require.Equal(t, "unknown token [redacted]", strings.TrimRight(body, "."))
	require.Equal(t, "POST "+apiURL, request.Method+" "+request.URL.String())
	require.Empty(t, request.Header)
	require.Nil(t, request.Body)
	require.Nil(t, request.GetBody)

	require.NoError(t, os.WriteFile(a.transport.TokenFile, []byte("rotated"), 0o600))
	_, _, err = a.post(t)
	require.NoError(t, err)
	require.Equal(t, []string{"Bearer " + token, "Bearer rotated"}, a.received)
}

func TestTransport_TimeoutStartsAfterTheWaitForBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newAPI(t, http.StatusOK, "{}")
		a.pacing, a.latency = time.Hour, a.transport.Timeout-time.Second
		body, _, err := a.post(t)
		require.NoError(t, err)
		require.Equal(t, "{}", body)
	})
}

func TestTransport_FailuresTellWhetherTheRequestWasSent(t *testing.T) {
	t.Parallel()
	cut := iotest.ErrReader(io.ErrUnexpectedEOF)
	for name, tc := range map[string]struct {
		fault           func(*api)
		sent            int
		reason, message string
	}{
		"missing token": {
			func(a *api) { a.transport.TokenFile += ".gone" }, 0, providers.ReasonUnauthorized, "credentialsFile: ",
		},
		"empty budget": {
			func(a *api) { a.refusal = cloudapi.Throttled("none left", time.Second) },
			0, cloudapi.ReasonRateLimited, "none left",
		},
		"cancelled while pacing": {func(a *api) { a.refusal = context.Canceled }, 0, providers.ReasonTimeout, "canceled"},
		"429":                    {func(a *api) { a.status = 429 }, 1, cloudapi.ReasonRateLimited, "slow down"},
		"429 that is cut off":    {func(a *api) { a.status, a.body = 429, cut }, 1, cloudapi.ReasonRateLimited, "slow down"},
		"cut off":                {func(a *api) { a.body = cut }, 1, providers.ReasonUnreachable, "unexpected EOF"},
		"slow":                   {func(a *api) { a.latency = time.Hour }, 1, providers.ReasonTimeout, "deadline"},
		"redirect":               {func(a *api) { a.status = 307 }, 1, providers.ReasonUnreachable, "setting endpoint"},
		"huge": {
			func(a *api) { a.body = strings.NewReader(strings.Repeat(" ", 17<<20)) },
			1, providers.ReasonUnreachable, "the response",
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			a := newAPI(t, http.StatusOK, "{}")
			tc.fault(a)
			_, _, err := a.post(t)
			assert.ErrorContains(t, err, tc.message, name)
			assert.Len(t, a.received, tc.sent, name)
			assert.Equal(t, tc.sent == 0, cloudapi.NotSent(err), name)
			assert.Equal(t, tc.reason, cloudapi.CheckReason(err, false, false), name)
		})
	}
}

func TestThrottled_KeepsItsClassAndWaitThroughTheTransport(t *testing.T) {
	t.Parallel()
	a := newAPI(t, http.StatusOK, "{}")
	a.refusal = cloudapi.Throttled("none left", 7*time.Second)
	require.EqualError(t, a.refusal, "none left")
	_, _, err := a.post(t)
	require.ErrorIs(t, err, cloudapi.ErrThrottled)
	class, _ := providerkit.ExplicitClass(err)
	require.Equal(t, providers.ErrQuotaExceeded, class)
	require.Equal(t, 7*time.Second, providers.RetryAfter(err))
}

func TestCheckReason_UsesTheAPIsRefusal(t *testing.T) {
	t.Parallel()
	require.Equal(t, providers.ReasonUnauthorized, cloudapi.CheckReason(errDown, true, false))
	require.Equal(t, providers.ReasonForbidden, cloudapi.CheckReason(errDown, false, true))
	require.Equal(t, providers.ReasonAPIError, cloudapi.CheckReason(errDown, false, false))
}

func TestUnready_ReportsAnEmptyBudgetOnlyWhenRateLimited(t *testing.T) {
	t.Parallel()
	require.Equal(t, providers.TargetStatus{Target: "team", Reason: providers.ReasonTimeout, Message: "unreachable"},
		cloudapi.Unready("team", providers.ReasonTimeout, errDown))
	require.Equal(t, map[string]float64{"requests": 0}, cloudapi.Unready("team", cloudapi.ReasonRateLimited, errDown).Left)
}

func TestCheckTokenFile_RejectsOnlyMalformedContent(t *testing.T) {
	t.Parallel()
	require.NoError(t, cloudapi.CheckTokenFile(writeToken(t, " "+token+"\r\n")))
	require.NoError(t, cloudapi.CheckTokenFile(writeToken(t, "\ufeff"+token+"\r\n")))
	require.NoError(t, cloudapi.CheckTokenFile(writeToken(t, "\xff\xfea\x00b\x00")))
	require.NoError(t, cloudapi.CheckTokenFile(filepath.Join(t.TempDir(), "mounted-later")))
	for _, content := range []string{"", "token: " + token, token + "\nmore", strings.Repeat(token, limitfile.MaxToken)} {
		err := cloudapi.CheckTokenFile(writeToken(t, content))
		require.ErrorContains(t, err, "credentialsFile: ")
		require.NotContains(t, err.Error(), token)
	}
}
