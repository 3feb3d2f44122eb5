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

// gatewayParameters returns the parameters of the gateway's member of a Proxy-Status value, without quotes. It returns
// nil for any other text.
func gatewayParameters(text string) map[string]string {
	member := gatewayMember.FindStringSubmatch(strings.TrimSpace(text))
	if member == nil {
		return nil
	}
	parameters := map[string]string{}
	for _, p := range parameter.FindAllStringSubmatch(member[1], -1) {
		parameters[p[1]] = strings.Trim(p[2], `"`)
	}
	return parameters
}

// parseExit returns the next-hop and exit-ip of a Proxy-Status value. Any other text is
// returned as the name, without quotes.
func parseExit(text string) (name, ip string) {
	parameters := gatewayParameters(text)
	name, hasNextHop := parameters["next-hop"]
	if !hasNextHop {
		name = strings.Trim(strings.TrimSpace(text), `"`)
	}
	return name, parameters["exit-ip"]
}
