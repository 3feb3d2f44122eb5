package username

import (
	"errors"
	"strings"

	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

var errNotSelector = errors.New("is not a selector; write pool-NAME, namespace-NAME, provider-NAME or region-NAME")

// ParseSelector parses the part of a user name that selects exits, such as "pool-shop,region-de", for a setting.
// Its errors read on from the setting's name.
func ParseSelector(text string) (proxyselector.Selector, error) {
	for pair := range strings.SplitSeq(text, ",") {
		pair = strings.TrimSpace(pair)
		key, value, _ := strings.Cut(pair, "-")
		switch {
		case pair == InterceptWord, key == "session":
			return proxyselector.Selector{}, errors.New("has session or " + InterceptWord +
				", which only a client can ask for; move it to the client's user name")
		case selectorField(new(proxyselector.Selector), key) == nil, value == "", strings.ContainsAny(value, " \t"):
			return proxyselector.Selector{}, errNotSelector
		}
	}
	name, err := Parse(text)
	if err != nil {
		return proxyselector.Selector{}, errors.New("is invalid: " + strings.TrimPrefix(err.Error(), "user name: "))
	}
	return name.Selector, nil
}

// IsSelector reports whether text is a valid argument of ParseSelector.
func IsSelector(text string) bool {
	_, err := ParseSelector(text)
	return err == nil
}
