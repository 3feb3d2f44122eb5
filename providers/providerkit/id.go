package providerkit

import (
	"strings"

	"github.com/egressfleet/egressfleet/providers"
)

// ParseID matches a provider ID against a pattern such as "zones/<zone>/instances/<name>" and
// returns the value of each placeholder, in order. Values must be DNS labels. A mismatch is
// ErrPermanent, because Create cannot have returned that ID.
func ParseID(pattern, id string) ([]string, error) {
	values, ok := matchSegments(strings.Split(pattern, providers.IDSeparator), strings.Split(id, providers.IDSeparator))
	if !ok {
		return nil, Permanentf("providerID: %q is not of the form %s, where each part is a DNS label", id, pattern)
	}
	return values, nil
}

func matchSegments(pattern, segments []string) (values []string, ok bool) {
	if len(segments) != len(pattern) {
		return nil, false
	}
	for i, segment := range segments {
		placeholder := strings.HasPrefix(pattern[i], "<")
		switch {
		case placeholder && IsDNSLabel(segment):
			values = append(values, segment)
		case placeholder || segment != pattern[i]:
			return nil, false
		}
	}
	return values, true
}
