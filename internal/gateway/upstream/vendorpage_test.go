package upstream

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

func markedPage(status int, header, text string) *proxyerr.Error {
	resp := &http.Response{StatusCode: status, Header: http.Header{}}
	resp.Header.Set(header, text)
	return errorPage(resp, basicauth.Login{})
}

func TestErrorPage_GivesAVendorsReason(t *testing.T) {
	for _, tc := range []struct {
		status       int
		header, text string
		fault        proxyerr.Fault
		phraseEnd    string
	}{
		{402, "X-Webshare-Reason", "bandwidthlimit", proxyerr.FaultUnclear, "Required (Webshare: bandwidthlimit)"},
		{502, "X-Webshare-Error", "502", proxyerr.FaultTarget, "502 Bad Gateway (Webshare: 502)"},
		{503, "X-Crawlera-Error", "serverbusy", proxyerr.FaultUnclear, "Unavailable (Zyte: serverbusy)"},
		{400, "X-Crawlera-Error", "bad_session_id", proxyerr.FaultUnclear, "Request (Zyte: bad_session_id)"},
		{403, "x-brd-err-code", "policy_20050", proxyerr.FaultUnclear, "Forbidden (Bright Data: policy_20050)"},
		{401, "x-luminati-error", "Auth failed", proxyerr.FaultUnclear, "login (Bright Data: Auth failed)"},
		{522, "X-Error-Description", "Bad response: x", proxyerr.FaultUnclear, "522 (Oxylabs: Bad response: x)"},
	} {
		e := markedPage(tc.status, tc.header, tc.text)
		require.NotNil(t, e, tc.header)
		require.Equal(t, tc.fault, e.Fault, tc.phraseEnd)
		require.True(t, strings.HasSuffix(e.Phrase(), tc.phraseEnd), e.Details)
	}
}

func TestErrorPage_LeavesTheSitesResponses(t *testing.T) {
	require.Nil(t, markedPage(http.StatusTooManyRequests, "X-Error-Description", "Slow down"))
	require.Nil(t, markedPage(http.StatusForbidden, "X-Error-Description", "Access denied"))
	require.Nil(t, markedPage(http.StatusTooManyRequests, "X-Crawlera-Version", "1.36"))
	require.Nil(t, markedPage(http.StatusOK, "X-Brd-Error", "warning"))
}

func TestCleanReason_KeepsOnlyPlainWords(t *testing.T) {
	login := basicauth.Login{User: "customer-7", Password: "open sesame"}
	for text, want := range map[string]string{
		"Failed (bad_endpoint): not allowed.":       "Failed (bad_endpoint): not allowed.",
		"no customer-7 with open sesame here":       "no ... with ... here",
		"got " + login.Header():                     "got Basic ...",
		"203.0.113.9 or 2001:db8::1 is not allowed": "... or ... is not allowed",
		"see http://shop.test/a?key=1 /private now": "see ... now",
		"busy; retry": "busy, retry",
		"\x1b[2J <b>bold</b> \u202e \xff \"x\" end": "... end",
		"too " + strings.Repeat("long", 100):        "too ...",
	} {
		require.Equal(t, want, cleanReason(text, login))
	}
}
