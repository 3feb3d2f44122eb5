package gcp

import "strings"

// instanceRef identifies an instance within the provider's project.
type instanceRef struct{ zone, name string }

// id returns the provider ID, zones/<zone>/instances/<name>.
func (r instanceRef) id() string { return r.path("instances") }

// path returns the project-relative path of the resource with this name in a zonal collection.
func (r instanceRef) path(collection string) string {
	return "zones/" + r.zone + "/" + collection + "/" + r.name
}

const idParts = 4

// parseID is the inverse of id. A malformed ID is ErrPermanent.
func parseID(id string) (instanceRef, error) {
	parts := strings.Split(id, "/")
	if len(parts) == idParts && parts[0] == "zones" && parts[2] == "instances" &&
		zoneRE.MatchString(parts[1]) && resourceNameRE.MatchString(parts[3]) {
		return instanceRef{parts[1], parts[3]}, nil
	}
	return instanceRef{}, permanent("providerID: %q is not of the form zones/<zone>/instances/<name>", id)
}
