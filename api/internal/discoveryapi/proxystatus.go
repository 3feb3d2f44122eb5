package discoveryapi

import (
	"regexp"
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
