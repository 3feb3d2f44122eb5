package aws

import (
	"regexp"
	"strings"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// ref is a parsed ID, such as us-east-1/proxy-abc.i-0123456789abcdef0.
type ref struct {
	region, name string
	resource     string // EC2's ID of the instance, or of a leftover volume
}

var idRE = regexp.MustCompile(`^(` + regionPattern + `)/([-a-z0-9]{1,63})\.((?:i|vol)-[0-9a-f]{8,17})$`)

func parseID(id string) (ref, error) {
	m := idRE.FindStringSubmatch(id)
	if m == nil {
		return ref{}, providerkit.Permanentf("providerID: %q is not of the form <region>/<name>.<instance ID>", id)
	}
	return ref{m[1], m[2], m[3]}, nil
}

func newRef(region, resource string, tags map[string]string) ref {
	name := tags[tagName]
	if !providerkit.IsDNSLabel(name) {
		name = "unnamed"
	}
	return ref{region, name, resource}
}

func (r ref) String() string { return r.region + "/" + r.name + "." + r.resource }

func (r ref) isVolume() bool { return strings.HasPrefix(r.resource, "vol-") }
