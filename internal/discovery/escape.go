package discovery

import (
	"regexp"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// formulaStart matches what makes a spreadsheet evaluate a cell. Many locales also start a cell
// after a semicolon. See https://owasp.org/www-community/attacks/CSV_Injection.
var formulaStart = regexp.MustCompile(`(^|;)([ "]*[-=+@\t\r\n＝＋－＠])`)

// asText puts an apostrophe before anything that a spreadsheet would read as a formula.
func asText(cell string) string { return formulaStart.ReplaceAllString(cell, "$1'$2") }

// withPlainAddress returns the endpoints that a format without quoting can hold. Addresses come
// from providers, and a shell or a browser evaluates the result.
func withPlainAddress(all []v1.Endpoint) []v1.Endpoint {
	return Part(all, func(e v1.Endpoint) bool {
		return !strings.ContainsFunc(e.IP, notInAddress) && !strings.ContainsFunc(e.URL, notInAddress)
	})
}

func notInAddress(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune(".:/[]%_-", r)
}
