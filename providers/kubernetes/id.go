package kubernetes

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/egressfleet/egressfleet/providers"
)

// podRef identifies a Pod. Its provider ID is "<namespace>/<name>".
type podRef struct{ namespace, name string }

func (p podRef) id() string { return p.namespace + providers.IDSeparator + p.name }

func parseID(id string) (podRef, error) {
	namespace, name, found := strings.Cut(id, providers.IDSeparator)
	if !found || !isLabel(namespace) || !isLabel(name) {
		return podRef{}, permanent("providerID: %q is not of the form <namespace>/<name>, both DNS labels", id)
	}
	return podRef{namespace, name}, nil
}

func isLabel(s string) bool { return len(validation.IsDNS1123Label(s)) == 0 }
