package cloudapi

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

var nameRE = regexp.MustCompile(`^[a-z0-9][-_.a-z0-9]{0,127}$`)

// CheckName validates the name of a location, machine type or image in the setting key.
func CheckName(key, value, example string) error {
	if !nameRE.MatchString(value) {
		return providerkit.Permanentf("%s: %q is not a valid name, such as %s", key, value, example)
	}
	return nil
}

// CheckList rejects an empty or repeated entry in the setting key.
func CheckList(key string, names []string) error {
	for i, name := range names {
		if name == "" || slices.Index(names, name) < i {
			return fmt.Errorf("%s[%d]: %q is empty or repeated; remove it", key, i, name)
		}
	}
	return nil
}

// ParseNumberedID parses a provider ID. The two placeholders of pattern stand for a positive number
// and a name, as in "servers/<number>/<name>".
func ParseNumberedID(pattern, id string) (number int64, name string, err error) {
	parts, err := providerkit.ParseID(pattern, id)
	if err != nil {
		return 0, "", err
	}
	number, err = strconv.ParseInt(parts[0], 10, 64)
	if err != nil || number == 0 {
		return 0, "", providerkit.Permanentf("providerID: %q is not of the form %s", id, pattern)
	}
	return number, parts[1], nil
}
