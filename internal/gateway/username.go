package gateway

import (
	"fmt"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	userNameHelp = "use comma-separated key-value pairs with the keys pool, namespace, provider, region and session"
	// maxSelectorValue is the length of the longest name or region.
	maxSelectorValue = 253
)

// selector restricts a request to some upstreams. An empty field matches all.
type selector struct{ pool, namespace, provider, region string }

// matches reports whether an upstream with the given attributes is selected.
func (s selector) matches(attrs selector) bool {
	match := func(want, have string) bool { return want == "" || want == have }
	return match(s.pool, attrs.pool) && match(s.namespace, attrs.namespace) && match(s.provider, attrs.provider) &&
		(s.region == "" || strings.EqualFold(s.region, attrs.region))
}

// field returns the field for a key of the user name, or nil.
func (s *selector) field(key string) *string {
	switch key {
	case "pool":
		return &s.pool
	case "namespace":
		return &s.namespace
	case "provider":
		return &s.provider
	case "region":
		return &s.region
	default:
		return nil
	}
}

// parseUserName parses a name such as "pool-shop,session-cart7". One word without a dash
// selects everything, for clients that need a name to send a password. Errors quote no part of
// the name, which may be a misplaced token.
func parseUserName(name string) (sel selector, session string, err error) {
	if !strings.ContainsAny(name, "-,") {
		return selector{}, "", checkPlainName(name)
	}
	for i, pair := range strings.Split(name, ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(pair), "-")
		field, limit := sel.field(key), maxSelectorValue
		if key == "session" {
			field, limit = &session, v1.MaxSticky
		}
		switch {
		case field == nil:
			return selector{}, "", unknownKey(pair, i+1)
		case value == "":
			return selector{}, "", missingValue(key)
		case *field != "":
			return selector{}, "", fmt.Errorf("user name: %s appears twice; give it once", key)
		case len(value) > limit:
			return selector{}, "", fmt.Errorf("user name: %s has %d bytes; use at most %d", key, len(value), limit)
		}
		if err := checkSeparators(key, value); err != nil {
			return selector{}, "", err
		}
		*field = strings.Clone(value) // cached selectors must not retain the whole header
	}
	sel.region = strings.ToLower(sel.region) // selectors are the keys of pins and rotations
	return sel, session, nil
}
