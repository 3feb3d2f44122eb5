package discoveryapi

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// gatewayMember captures the parameters of the gateway's last member of a Proxy-Status list
	// (RFC 9209). Earlier members come from the upstream or the site.
	gatewayMember = regexp.MustCompile(`^(?:.*,|(?i:proxy-status):)?\s*egressfleet\s*((?:` + parameterPattern + `)+)`)
	parameter     = regexp.MustCompile(parameterPattern)
)

const parameterPattern = `;\s*([a-z0-9_.*-]+)(?:=("(?:[^"\\]|\\.)*"|[^;,\s]*))?`

// parseExit returns the next-hop and exit-ip of a Proxy-Status value. Any other text is
// returned as the name, without quotes.
func parseExit(text string) (name, ip string) {
	text = strings.TrimSpace(text)
	name = strings.Trim(text, `"`)
	if member := gatewayMember.FindStringSubmatch(text); member != nil {
		for _, p := range parameter.FindAllStringSubmatch(member[1], -1) {
			switch value := strings.Trim(p[2], `"`); p[1] {
			case "next-hop":
				name = value
			case "exit-ip":
				ip = value
			}
		}
	}
	return name, ip
}

// parseSigned reports whether a Proxy-Status value has the gateway's parameter "signed".
func parseSigned(text string) (signed, isProxyStatus bool) {
	member := gatewayMember.FindStringSubmatch(strings.TrimSpace(text))
	if member == nil {
		return false, false
	}
	isSigned := func(p []string) bool { return p[1] == "signed" }
	return slices.ContainsFunc(parameter.FindAllStringSubmatch(member[1], -1), isSigned), true
}
