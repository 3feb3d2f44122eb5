package providers

import (
	"fmt"
	"regexp"
	"strings"
)

// IDSeparator separates the location from the name in an instance ID. Contract §6.
const IDSeparator = "/"

// maxFileNameLength leaves room for prefixes and suffixes within file system limits.
const maxFileNameLength = 128

var fileNameRE = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// CheckLocation verifies that a configured value can be the location part of an ID. key, such as
// "hosts[1].name", is used in the error.
func CheckLocation(key, value string) error {
	switch {
	case value == "":
		return fmt.Errorf(`%s: "" is empty; it is required as part of every instance ID`, key)
	case strings.Contains(value, IDSeparator):
		return fmt.Errorf("%s: %q contains %q, which separates location and name in an ID", key, value, IDSeparator)
	case strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r == '\x7f' }):
		return fmt.Errorf("%s: %q contains a space or a control character, which IDs do not allow", key, value)
	default:
		return nil
	}
}

// CheckFileName verifies that a configured value is safe as a file or volume name: it cannot
// escape its directory, be hidden, or look like a command-line option.
func CheckFileName(key, value string) error {
	if len(value) > maxFileNameLength || !fileNameRE.MatchString(value) {
		return fmt.Errorf("%s: %q is not safe as a file name: use 1 to %d of a-z, A-Z, 0-9, '.', '_' and '-', "+
			"beginning with a letter or digit", key, value, maxFileNameLength)
	}
	return nil
}
