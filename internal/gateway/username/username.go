// Package username parses the proxy user name, with which a client selects its exits.
package username

import (
	"fmt"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

const (
	userNameHelp = "use comma-separated key-value pairs with the keys pool, namespace, provider, region and session"
	// InterceptWord in a user name asks the gateway to read the client's tunnels.
	InterceptWord = "tls-intercept"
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

// Name is what a client asks for in its proxy user name.
type Name struct {
	Selector  proxyselector.Selector
	Session   string
	Intercept bool
}

// Parse parses a name such as "pool-shop,session-cart7,tls-intercept". One word without a dash
// selects everything, for clients that need a name to send a password. Errors quote no part of
// the name, which may be a misplaced token.
func Parse(text string) (name Name, err error) {
	if !strings.ContainsAny(text, "-,") {
		return Name{}, checkPlainName(text)
	}
	for i, pair := range strings.Split(text, ",") {
		if strings.TrimSpace(pair) == InterceptWord {
			name.Intercept = true
		} else if err := name.set(pair, i+1); err != nil {
			return Name{}, err
		}
	}
	name.Selector.Region = strings.ToLower(name.Selector.Region) // selectors are the keys of pins and rotations
	return name, nil
}

// set applies one key-value pair. position counts from 1.
func (n *Name) set(pair string, position int) error {
	key, value, _ := strings.Cut(strings.TrimSpace(pair), "-")
	field, limit := selectorField(&n.Selector, key), maxSelectorValue
	if key == "session" {
		field, limit = &n.Session, v1.MaxSticky
	}
	switch {
	case field == nil:
		return unknownKey(pair, position)
	case value == "":
		return missingValue(key)
	case *field != "":
		return fmt.Errorf("user name: %s appears twice; give it once", key)
	case len(value) > limit:
		return fmt.Errorf("user name: %s has %d bytes; use at most %d", key, len(value), limit)
	}
	*field = strings.Clone(value) // cached selectors must not retain the whole header
	return checkSeparators(key, value)
}
