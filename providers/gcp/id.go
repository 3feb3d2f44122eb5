package gcp

import (
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// instanceRef identifies an instance within the provider's project.
type instanceRef struct{ zone, name string }

// id returns the provider ID, zones/<zone>/instances/<name>.
func (r instanceRef) id() string { return r.path("instances") }

// path returns the project-relative path of the resource with this name in a zonal collection.
func (r instanceRef) path(collection string) string {
	return "zones/" + r.zone + "/" + collection + "/" + r.name
}

// parseID is the inverse of id. A malformed ID is ErrPermanent.
func parseID(id string) (instanceRef, error) {
	parts, err := providerkit.ParseID("zones/<zone>/instances/<name>", id)
	if err != nil {
		return instanceRef{}, err
	}
	ref := instanceRef{parts[0], parts[1]}
	if !zoneRE.MatchString(ref.zone) || !resourceNameRE.MatchString(ref.name) {
		return instanceRef{}, providerkit.Permanentf("providerID: %q has an invalid zone or instance name", id)
	}
	return ref, nil
}
