package providerkit

import (
	"fmt"
	"math"
	"regexp"

	"github.com/egressfleet/egressfleet/providers"
)

var dnsLabel = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)

// IsDNSLabel reports whether s is an RFC 1123 label. Such a label is also a safe file name.
func IsDNSLabel(s string) bool { return dnsLabel.MatchString(s) }

// CheckNames validates the provider name and installation passed to a provider's constructor.
func CheckNames(name, installation string) error {
	if !IsDNSLabel(name) {
		return fmt.Errorf("name: %q is not a DNS label", name)
	}
	if !IsDNSLabel(installation) {
		return fmt.Errorf("installation: %q is not a DNS label", installation)
	}
	return nil
}

// CheckRequest validates the fields of req that do not depend on the backend. Its errors are
// ErrPermanent.
func CheckRequest(req providers.CreateRequest) error {
	switch {
	case !IsDNSLabel(req.Name):
		return Permanentf("name: %q is not a DNS label", req.Name)
	case req.UID == "":
		return Permanentf(`uid: "" must be set to identify the instance's owner`)
	case req.Port < 1 || req.Port > math.MaxUint16:
		return Permanentf("spec.port: %d is out of range; use 1 to %d", req.Port, math.MaxUint16)
	}
	for key := range req.Labels {
		if providers.IsMark(key) {
			return Permanentf("labels: %q is reserved; use a key without the prefix %q", key, providers.MarkPrefix)
		}
	}
	return nil
}

// CheckOwner returns nil if Create may reuse an existing instance named req.Name: it must carry the
// managed mark, and found must match req. Otherwise it returns an ErrPermanent that wraps a
// *providers.ForeignError, because the instance's real owner could delete it at any time.
func CheckOwner(req providers.CreateRequest, found providers.Holder, managed bool) error {
	wanted := providers.Holder{UID: req.UID, Installation: req.Installation}
	if managed && found == wanted {
		return nil
	}
	return WithClass(providers.ErrPermanent, &providers.ForeignError{Found: found, Wanted: wanted})
}
