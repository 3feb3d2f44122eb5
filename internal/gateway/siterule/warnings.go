package siterule

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
)

// webLabel is the first label of a name that people copy from a browser, and take for the whole site.
var webLabel = regexp.MustCompile(`^www[0-9]*$`)

// Warnings describes the rules that are valid, but are insecure, or probably cover less than their author meant.
func (rs Rules) Warnings() (warnings []string) {
	for _, match := range slices.Sorted(maps.Keys(rs)) {
		if problem := rs.doubt(match); problem != "" {
			warnings = append(warnings, fmt.Sprintf("match: %s %s", match, problem))
		}
		if rs[match].InsecureBy == match {
			warnings = append(warnings, fmt.Sprintf("match: %s %s", match, insecureWarning(match)))
		}
	}
	return warnings
}

// doubt returns what is probably wrong with a match and how to fix it, or "".
func (rs Rules) doubt(match string) string {
	host, err := hostname.Parse(match)
	if err != nil { // it is Any
		return ""
	}
	if host.IP.IsUnspecified() {
		return `covers only that address; write "*" for every site`
	}
	if host.IP.IsValid() {
		return ""
	}
	label, rest, hasDot := strings.Cut(match, ".")
	if !hasDot && !isPrivateTopLevel(match) {
		return fmt.Sprintf(`covers only a host with that very name, and names that end in .%s; `+
			`write "*" for every site, or a whole domain such as shop.example`, match)
	}
	// With a rule for the parent too, the author knows the difference. The parent of www.gov.uk is no site.
	isWebHost := webLabel.MatchString(label) && host.Site() != match
	// The gateway's errors advise such a rule for exactly one host, and it is better not widened.
	isForCertificate := rs[match].InsecureBy == match && rs[match].Scope != match
	if isWebHost && rs[rest] == nil && !isForCertificate {
		return fmt.Sprintf("covers neither %[1]s nor its other subdomains; "+
			"write %[1]s to cover them, or add the rule {match: %[1]s} if you mean only %[2]s", rest, label)
	}
	return ""
}

// isPrivateTopLevel reports whether a name without a dot is reserved for tests or private networks.
func isPrivateTopLevel(name string) bool {
	return slices.Contains([]string{"localhost", "local", "internal", "test", "example", "invalid"}, name)
}
