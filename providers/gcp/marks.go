package gcp

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"unicode"
	"unicode/utf8"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/egressfleet/egressfleet/providers"
)

// maxLabelLength is in characters, and applies to keys and values.
const maxLabelLength = 63

// isLabelKey and isLabelValue follow https://cloud.google.com/compute/docs/labeling-resources.
// The equivalent Unicode regular expressions would occupy 4 MiB.
func isLabelKey(text string) bool {
	first, _ := utf8.DecodeRuneInString(text)
	return unicode.In(first, unicode.Ll, unicode.Lo) && isLabelValue(text)
}

func isLabelValue(text string) bool {
	for _, r := range text {
		if r != '_' && r != '-' && !unicode.In(r, unicode.Ll, unicode.Lo, unicode.N) {
			return false
		}
	}
	return utf8.RuneCountInString(text) <= maxLabelLength
}

// markProvider and markPort record which firewall rule and port an instance needs.
const (
	markProvider = providers.MarkPrefix + "provider"
	markPort     = providers.MarkPrefix + "port"
)

// maxLabels is Compute Engine's limit per resource.
const maxLabels = 64

func checkLabel(field, key, value string) error {
	switch {
	case providers.IsMark(key):
		return fmt.Errorf("%s: %q is reserved for egressfleet; use another key", field, key)
	case !isLabelKey(key):
		return fmt.Errorf("%s: %q is not a valid label key; use up to 63 lower-case letters, digits, '_' and '-', "+
			"starting with a letter", field, key)
	case !isLabelValue(value):
		return fmt.Errorf("%s[%s]: %q is not a valid label value; "+
			"use up to 63 lower-case letters, digits, '_' and '-'", field, key, value)
	}
	return nil
}

// asLabel returns value if it is a valid label value, and a digest otherwise. The original is
// stored in metadata under the same key.
func asLabel(value string) string {
	if value == "" || isLabelValue(value) {
		return value
	}
	sum := sha256.Sum256([]byte(value))
	return "x" + hex.EncodeToString(sum[:16])
}

// markLabels returns the marks that are stored as labels on instances and disks.
func markLabels(provider string, req providers.CreateRequest) map[string]string {
	return map[string]string{
		providers.MarkManaged:      providers.MarkManagedYes,
		providers.MarkUID:          asLabel(req.UID),
		providers.MarkInstallation: asLabel(req.Installation),
		markProvider:               asLabel(provider),
	}
}

// readMark returns a mark's value. The label is authoritative; metadata only supplies the
// original of a digest.
func readMark(key string, labels, metadata map[string]string) string {
	label, ok := labels[key]
	if !ok {
		return ""
	}
	if full, ok := metadata[key]; ok && asLabel(full) == label {
		return full
	}
	return label
}

// diskMarks decodes the marks in a disk's description. Disks have no metadata.
func diskMarks(d *computepb.Disk) map[string]string {
	var marks map[string]string
	if json.Unmarshal([]byte(d.GetDescription()), &marks) != nil {
		return nil // not written by this provider
	}
	return marks
}

func diskDescription(req providers.CreateRequest) (string, error) {
	text, err := json.Marshal(map[string]string{
		providers.MarkUID: req.UID, providers.MarkInstallation: req.Installation, providers.MarkOwner: req.Owner,
	})
	return string(text), err
}

func diskHolder(d *computepb.Disk) providers.Holder { return holder(d.GetLabels(), diskMarks(d)) }

// holder returns a resource's owner, or the zero Holder if it lacks the managed mark.
func holder(labels, metadata map[string]string) providers.Holder {
	if labels[providers.MarkManaged] != providers.MarkManagedYes {
		return providers.Holder{}
	}
	return providers.Holder{
		UID:          readMark(providers.MarkUID, labels, metadata),
		Installation: readMark(providers.MarkInstallation, labels, metadata),
	}
}
