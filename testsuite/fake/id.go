package fake

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
)

// The backend has two locations, which can fail independently.
const (
	defaultLocation = "mem"
	Elsewhere       = "mem-b" // selected by Placement.Zone
)

func locations() []string { return []string{defaultLocation, Elsewhere} }

// An ID is <location>/<name>, or <location>/<key>-<name> with allocated keys.
var (
	nameIDPattern      = regexp.MustCompile(`^mem(-b)?/[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
	allocatedIDPattern = regexp.MustCompile(`^mem(-b)?/[1-9][0-9]{0,8}-[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)
)

// ID returns "mem/<name>", the instance's ID under the default profile.
func ID(name string) string { return defaultLocation + "/" + name }

func (p *Provider) idPattern() *regexp.Regexp {
	if p.profile.PrimaryKey == providers.KeyAllocated {
		return allocatedIDPattern
	}
	return nameIDPattern
}

func (p *Provider) id(loc, name string, key int) string {
	if p.profile.PrimaryKey == providers.KeyAllocated {
		return fmt.Sprintf("%s/%d-%s", loc, key, name)
	}
	return loc + "/" + name
}

// splitID returns the location and name of a well-formed ID.
func (p *Provider) splitID(id string) (loc, name string) {
	loc, name, _ = strings.Cut(id, "/")
	if p.profile.PrimaryKey == providers.KeyAllocated && allocatedIDPattern.MatchString(id) {
		_, name, _ = strings.Cut(name, "-")
	}
	return loc, name
}

func locationOf(req providers.CreateRequest) string {
	if req.Placement.Zone == Elsewhere {
		return Elsewhere
	}
	return defaultLocation
}
