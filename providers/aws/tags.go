package aws

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	sdk "github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	// tagName identifies an instance. The tag Name is only for display, because people edit it.
	tagName = providers.MarkPrefix + "name"
	// tagProvider and tagPort identify a managed security group.
	tagProvider = providers.MarkPrefix + "provider"
	tagPort     = providers.MarkPrefix + "port"

	maxTags, maxTagKey, maxTagValue = 50, 128, 256
	// maxLabels leaves room for the marks.
	maxLabels = 30
)

var marks = providerkit.MarkCodec{MaxLength: maxTagValue, Valid: isPlainText}

// isPlainText reports whether s survives EC2's XML and its trimming of white space.
func isPlainText(s string) bool {
	return utf8.ValidString(s) && s == strings.TrimSpace(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

func isValidLabel(key, value string) bool {
	return key != "" && len(key) <= maxTagKey && len(value) <= maxTagValue && isPlainText(key) && isPlainText(value) &&
		!strings.HasPrefix(strings.ToLower(key), "aws:") && !providers.IsMark(key)
}

func checkLabels(labels map[string]string) error {
	if len(labels) > maxLabels {
		return fmt.Errorf("labels: %d are too many; use at most %d", len(labels), maxLabels)
	}
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if !isValidLabel(key, labels[key]) {
			return fmt.Errorf("labels: %q is not a valid tag; use a key of up to %d bytes that does not start with "+
				"aws: or %s, and a value of up to %d", key, maxTagKey, providers.MarkPrefix, maxTagValue)
		}
	}
	return nil
}

// instanceTags returns the marks and labels of req. It drops the Proxy's labels that EC2 would
// reject.
func (p *Provider) instanceTags(req providers.CreateRequest) map[string]string {
	tags := marks.Marks(req)
	tags[tagName], tags["Name"] = req.Name, req.Name
	maps.Copy(tags, p.settings.Labels)
	for _, key := range slices.Sorted(maps.Keys(req.Labels)) {
		_, replaces := tags[key]
		if isValidLabel(key, req.Labels[key]) && (replaces || len(tags) < maxTags) {
			tags[key] = req.Labels[key]
		}
	}
	return tags
}

// tagSpecification sorts the tags, because a repeated request must have the same parameters.
func tagSpecification(resource types.ResourceType, tags map[string]string) types.TagSpecification {
	spec := types.TagSpecification{ResourceType: resource}
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		spec.Tags = append(spec.Tags, types.Tag{Key: &key, Value: new(tags[key])})
	}
	return spec
}

func tagMap(tags []types.Tag) map[string]string {
	m := make(map[string]string, len(tags))
	for _, tag := range tags {
		m[sdk.ToString(tag.Key)] = sdk.ToString(tag.Value)
	}
	return m
}

// installationFilters select the installation's resources that also pass more.
func (p *Provider) installationFilters(more ...types.Filter) []types.Filter {
	return append(more,
		filter("tag:"+providers.MarkManaged, providers.MarkManagedYes),
		filter("tag:"+providers.MarkInstallation, marks.Value(p.installation)))
}
