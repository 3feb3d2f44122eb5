package upstream

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

// maxReasonBytes bounds the vendor's text in an error.
const maxReasonBytes = 160

// vendor is a seller of proxies that marks its own error pages.
type vendor struct {
	name string
	// headers each mark a page. The first that a page has gives the reason.
	headers []string
	// text, if set, must match the header. It is for a header that sites use too.
	text *regexp.Regexp
}

var vendors = []vendor{
	{
		name:    "Webshare",
		headers: []string{"X-Webshare-Reason", "X-Webshare-Error"},
	},
	{
		name:    "Zyte",
		headers: []string{"Zyte-Error-Title", "X-Crawlera-Error", "Zyte-Error-Type"},
	},
	{
		name:    "Bright Data",
		headers: []string{"X-Brd-Err-Msg", "X-Brd-Error", "X-Luminati-Error", "X-Brd-Err-Code", "X-Brd-Error-Code"},
	},
	{
		// https://developers.oxylabs.io/proxies/mobile-proxies/response-codes
		name:    "Oxylabs",
		headers: []string{"X-Error-Description"},
		text:    regexp.MustCompile(`(?i)^(access denied|bad (gateway|request|response)|internal server error|timeout): `),
	},
}

// vendorPage returns the failure that a vendor's marked response stands for, or nil if resp has no such mark.
// loginFault is the fault of a refused login.
//
// Vendors do not agree on what a status means. A 503 is a busy proxy for one and an unknown host for another, and a 400
// may be about an option in the user name. So the request always fails over, and the next upstream shows whose fault
// it was.
func vendorPage(resp *http.Response, l basicauth.Login, loginFault proxyerr.Fault) *proxyerr.Error {
	status := resp.StatusCode
	name, text := findVendor(resp.Header)
	if name == "" || status < http.StatusMultipleChoices {
		return nil
	}

	var e *proxyerr.Error
	switch status {
	case http.StatusProxyAuthRequired, http.StatusUnauthorized:
		e = proxyerr.LoginRefused(loginFault)
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		e = refusalError(status)
	default:
		kind := "destination_unavailable"
		if status < http.StatusInternalServerError {
			kind = "http_request_denied"
		}
		e = proxyerr.AttemptError(proxyerr.FaultUnclear, kind, ownPageDetails(status))
		e.Received = status
	}
	cause, fix := plaintext.SplitFix(e.Details)
	e.Details = plaintext.JoinFix(fmt.Sprintf("%s (%s: %s)", cause, name, cleanReason(text, l)), fix)
	return e
}

// findVendor returns the vendor that has marked a response, and its text. The name is empty if there is none.
func findVendor(h http.Header) (name, text string) {
	for _, v := range vendors {
		for _, header := range v.headers {
			text := h.Get(header)
			if text == "" {
				continue
			}
			if v.text == nil || v.text.MatchString(text) {
				return v.name, text
			}
		}
	}
	return "", ""
}

// plainWord matches a word, or a code such as "client_10000", with its punctuation.
var plainWord = regexp.MustCompile(`^\(?[A-Za-z0-9_'-]+\)?[.,:!]?$`)

// cleanReason returns the plain words of a vendor's text. Clients see the result, and the text may quote the login, an
// address or the URL. Each run of other words becomes "...".
func cleanReason(text string, l basicauth.Login) string {
	const omitted = "..."
	secrets := spellings(l)
	for _, part := range []string{l.Password, l.User} {
		if part != "" {
			secrets = append(secrets, []byte(part))
		}
	}
	text = string(redact([]byte(text), secrets))
	text = plaintext.JoinFix(text, "") // all of it belongs to the cause

	var words []string
	length := 0
	for word := range strings.FieldsSeq(text) {
		length += len(word) + 1
		if length > maxReasonBytes {
			words = append(words, omitted)
			break
		}
		if !plainWord.MatchString(word) {
			word = omitted
		}
		words = append(words, word)
	}
	return strings.Join(slices.Compact(words), " ")
}
