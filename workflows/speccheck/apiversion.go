package speccheck

import "regexp"

var apiVersion = regexp.MustCompile(`(?i)^(egressfleet(\.[a-z.]+)?/)?v1$`)

// APIVersionProblem returns what is wrong with the optional apiVersion of a manifest or a request, or "".
func APIVersionProblem(version string) string {
	if version == "" || apiVersion.MatchString(version) {
		return ""
	}
	return "is not supported; use egressfleet.io/v1, or remove the key"
}
