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
	return match(s.pool, attrs.pool) && match(s.namespace, attrs.namespace) &&
		match(s.provider, attrs.provider) && match(s.region, attrs.region)
}

// parseUserName parses a name such as "pool-shop,session-cart7". One word without a dash
// selects everything, for clients that need a name to send a password.
func parseUserName(name string) (sel selector, session string, err error) {
	if !strings.ContainsAny(name, "-,") {
		return selector{}, "", nil
	}
	fields := map[string]*string{
		"pool": &sel.pool, "namespace": &sel.namespace, "provider": &sel.provider, "region": &sel.region,
		"session": &session,
	}
	for i, pair := range strings.Split(name, ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(pair), "-")
		field, limit := fields[key], maxSelectorValue
		if key == "session" {
			limit = v1.MaxSticky
		}
		switch {
		case field == nil: // not quoted, because the name may be a misplaced token
			return selector{}, "", fmt.Errorf("user name: unknown key in pair %d; %s", i+1, userNameHelp)
		case value == "":
			return selector{}, "", fmt.Errorf("user name: %s has no value; write %[1]s-NAME", key)
		case *field != "":
			return selector{}, "", fmt.Errorf("user name: %s appears twice; give it once", key)
		case len(value) > limit:
			return selector{}, "", fmt.Errorf("user name: %s has %d bytes; use at most %d", key, len(value), limit)
		}
		*field = strings.Clone(value) // cached selectors must not retain the whole header
	}
	return sel, session, nil
}
