package hetzner

import (
	"maps"
	"regexp"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// Labels besides the contract's marks.
const (
	labelName     = providers.MarkPrefix + "name"     // of a server; keeps its ID when it is renamed
	labelAttempt  = providers.MarkPrefix + "attempt"  // of a server
	labelProvider = providers.MarkPrefix + "provider" // of a firewall
	labelPort     = providers.MarkPrefix + "port"     // of a firewall
)

// https://docs.hetzner.cloud/reference/cloud#description/labels
const (
	maxLabelLength = 63
	labelPattern   = `[a-zA-Z0-9]([-_.a-zA-Z0-9]{0,61}[a-zA-Z0-9])?`
)

var (
	labelKeyRE   = regexp.MustCompile(`^([a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?/)?` + labelPattern + `$`)
	labelValueRE = regexp.MustCompile(`^(` + labelPattern + `)?$`)

	codec = providerkit.MarkCodec{MaxLength: maxLabelLength, Valid: labelValueRE.MatchString}
)

func validLabel(key, value string) bool {
	return labelKeyRE.MatchString(key) && !strings.HasPrefix(key, "hetzner.cloud/") && labelValueRE.MatchString(value)
}

// serverLabels drops the Proxy's labels that the API would reject.
func (p *Provider) serverLabels(req providers.CreateRequest) map[string]string {
	labels := map[string]string{labelName: req.Name, labelAttempt: strconv.Itoa(req.Attempt)}
	maps.Copy(labels, p.settings.Labels)
	for key, value := range req.Labels {
		if validLabel(key, value) {
			labels[key] = value
		}
	}
	maps.Copy(labels, codec.Marks(req))
	return labels
}

// sharedLabels marks a firewall or SSH key as the installation's.
func (p *Provider) sharedLabels() map[string]string {
	return map[string]string{
		providers.MarkManaged: providers.MarkManagedYes, providers.MarkInstallation: codec.Value(p.installation),
	}
}

// selector matches the resources that owns accepts.
func (p *Provider) selector() string {
	return providers.MarkManaged + "=" + providers.MarkManagedYes + "," +
		providers.MarkInstallation + "=" + codec.Value(p.installation)
}

func (p *Provider) owns(labels map[string]string) bool {
	return labels[providers.MarkManaged] == providers.MarkManagedYes &&
		labels[providers.MarkInstallation] == codec.Value(p.installation)
}
