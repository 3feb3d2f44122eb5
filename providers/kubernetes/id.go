package kubernetes

import (
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// podRef identifies a Pod. Its provider ID is "<namespace>/<name>".
type podRef struct{ namespace, name string }

func (p podRef) id() string { return p.namespace + providers.IDSeparator + p.name }

func parseID(id string) (podRef, error) {
	parts, err := providerkit.ParseID("<namespace>/<name>", id)
	if err != nil {
		return podRef{}, err
	}
	return podRef{parts[0], parts[1]}, nil
}
