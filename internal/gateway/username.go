package gateway

import (
	"fmt"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/proxyselector"
)

const (
	userNameHelp = "use comma-separated key-value pairs with the keys pool, namespace, provider, region and session"
	// maxSelectorValue is the length of the longest name or region.
	maxSelectorValue = 253
)

// selectorField returns the field of s for a key of the user name, or nil.
func selectorField(s *proxyselector.Selector, key string) *string {
	switch key {
	case "pool":
		return &s.Pool
	case "namespace":
		return &s.Namespace
	case "provider":
		return &s.Provider
	case "region":
		return &s.Region
	default:
		return nil
	}
}

// parseUserName parses a name such as "pool-shop,session-cart7". One word without a dash
// selects everything, for clients that need a name to send a password. Errors quote no part of
// the name, which may be a misplaced token.
func parseUserName(name string) (sel proxyselector.Selector, session string, err error) {
	if !strings.ContainsAny(name, "-,") {
		return proxyselector.Selector{}, "", checkPlainName(name)
	}
	for i, pair := range strings.Split(name, ",") {
		key, value, _ := strings.Cut(strings.TrimSpace(pair), "-")
		field, limit := selectorField(&sel, key), maxSelectorValue
		if key == "session" {
			field, limit = &session, v1.MaxSticky
		}
		switch {
		case field == nil:
			return proxyselector.Selector{}, "", unknownKey(pair, i+1)
		case value == "":
			return proxyselector.Selector{}, "", missingValue(key)
		case *field != "":
			return proxyselector.Selector{}, "", fmt.Errorf("user name: %s appears twice; give it once", key)
		case len(value) > limit:
			return proxyselector.Selector{}, "", fmt.Errorf("user name: %s has %d bytes; use at most %d", key, len(value), limit)
		}
		if err := checkSeparators(key, value); err != nil {
			return proxyselector.Selector{}, "", err
		}
		*field = strings.Clone(value) // cached selectors must not retain the whole header
	}
	sel.Region = strings.ToLower(sel.Region) // selectors are the keys of pins and rotations
	return sel, session, nil
}
