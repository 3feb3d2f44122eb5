package proxylist

import (
	"regexp"
	"strings"
)

// trailingLink matches the link with which a mobile proxy changes its address: in square brackets,
// perhaps with a {remark}, or as a last field. That field needs a path or a query, which tells it
// from a second proxy on the line.
var trailingLink = regexp.MustCompile(`(?i)\s*\[(https?://|[\w-]+(\.[\w-]+)+/)\S*\](\s*\{.*\})?$` +
	`|([:;,|]\s*|\s+)https?://[^\s/?@,;|]+[/?][^\s,;|]+$`)

// dropLink removes a change-IP link from the end of text. The link holds an API key, which must
// not be sent as part of a password.
func dropLink(text string) string {
	if !strings.Contains(text, "/") {
		return text
	}
	if at := trailingLink.FindStringIndex(text); at != nil {
		return text[:at[0]]
	}
	return text
}
