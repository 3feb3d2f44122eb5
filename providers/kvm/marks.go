package kvm

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"net/url"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// The XML namespace and prefix of the provider's metadata. Changing either would hide all
// existing domains.
const (
	metadataURI = "https://github.com/egressfleet/egressfleet/kvm/1"
	metadataKey = "egressfleet"
)

// Values of marks.Phase.
const (
	phaseStarting = "starting" // defined but not yet started
	phaseStarted  = "started"  // started at least once
)

// marks is the provider's domain metadata. It is stored: add fields, never rename or retype
// them.
type marks struct {
	Managed      string `xml:"proxy-operator-managed,attr,omitempty"`
	UID          string `xml:"proxy-operator-uid,attr,omitempty"`
	Installation string `xml:"proxy-operator-installation,attr,omitempty"`
	Owner        string `xml:"proxy-operator-owner,attr,omitempty"`
	Spec         string `xml:"proxy-operator-spec,attr,omitempty"`
	Labels       string `xml:"labels,attr,omitempty"` // user labels as JSON
	CreatedAt    string `xml:"created-at,attr,omitempty"`
	StartingAt   string `xml:"starting-at,attr,omitempty"` // latest start attempt
	Phase        string `xml:"phase,attr,omitempty"`
	Attempt      int    `xml:"attempt,attr,omitempty"`
	Pool         string `xml:"pool,attr,omitempty"` // holds the volumes
}

func newMarks(req providers.CreateRequest, pool string, now time.Time) (marks, error) {
	ts := now.UTC().Format(time.RFC3339Nano)
	m := marks{
		Managed: providers.MarkManagedYes, UID: req.UID, Installation: req.Installation, Owner: req.Owner,
		Spec: req.SpecMark, CreatedAt: ts, StartingAt: ts, Phase: phaseStarting, Attempt: req.Attempt, Pool: pool,
	}
	if len(req.Labels) == 0 {
		return m, nil
	}
	labels, err := json.Marshal(req.Labels)
	m.Labels = string(labels)
	return m, err
}

// unqualifiedXML encodes m for DomainSetMetadata, which adds the namespace itself.
func (m marks) unqualifiedXML() (string, error) { return m.marshal("instance", "") }

// qualifiedXML encodes m for embedding in domain XML.
func (m marks) qualifiedXML() (string, error) { return m.marshal(metadataKey+":instance", metadataURI) }

func (m marks) marshal(name, namespace string) (string, error) {
	text, err := xml.Marshal(struct {
		XMLName   xml.Name
		Namespace string `xml:"xmlns:egressfleet,attr,omitempty"`
		marks
	}{xml.Name{Local: name}, namespace, m})
	return string(text), err
}

// parseMarks extracts the marks from a domain's metadata. An unmarked domain gives the zero
// value.
func parseMarks(metadata string) (marks, error) {
	var doc struct {
		Instance *marks `xml:"https://github.com/egressfleet/egressfleet/kvm/1 instance"`
	}
	err := xml.Unmarshal([]byte("<metadata>"+metadata+"</metadata>"), &doc)
	if err != nil || doc.Instance == nil {
		return marks{}, err
	}
	return *doc.Instance, nil
}

// ownedBy reports whether the domain is managed by installation.
func (m marks) ownedBy(installation string) bool {
	return m.Managed == providers.MarkManagedYes && m.Installation == installation
}

// checkOwner returns an error unless the domain belongs to the requesting Proxy.
func (m marks) checkOwner(req providers.CreateRequest) error {
	managed := m.Managed == providers.MarkManagedYes
	var found providers.Holder
	if managed {
		found = providers.Holder{UID: m.UID, Installation: m.Installation}
	}
	return providerkit.CheckOwner(req, found, managed)
}

// parseTime returns the zero time, meaning unknown, if text is invalid.
func parseTime(text string) time.Time {
	ts, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return time.Time{}
	}
	return ts
}

// startingSince returns the time of the latest start attempt.
func (m marks) startingSince() time.Time { return parseTime(cmp.Or(m.StartingAt, m.CreatedAt)) }

const (
	overlaySuffix = ".qcow2"
	seedSuffix    = "-seed.iso"
	marksSuffix   = ".m"
	marksFields   = 4 // name, UID, installation, owner
	maxVolumeName = 255
)

func overlayName(name string) string { return name + overlaySuffix }
func seedName(name string) string    { return name + seedSuffix }

// volumeMarks identifies the owner of an instance's volumes.
type volumeMarks struct {
	name, uid, installation, owner string
}

// volumeName encodes v as a volume name. It drops the owner if the name would be too long.
// Orphan collection then reports the instance's leftover volumes, but does not delete them.
func (v volumeMarks) volumeName() (string, error) {
	name := strings.Join([]string{v.name, escape(v.uid), escape(v.installation), escape(v.owner)}, ",") + marksSuffix
	switch {
	case len(name) <= maxVolumeName:
		return name, nil
	case v.owner != "":
		v.owner = ""
		return v.volumeName()
	}
	return "", providerkit.Permanentf("uid: %d bytes is too long for a volume name", len(v.uid))
}

// parseVolumeMarks is the inverse of volumeName. It returns false for other volumes.
func parseVolumeMarks(volume string) (volumeMarks, bool) {
	text, ok := strings.CutSuffix(volume, marksSuffix)
	fields := strings.Split(text, ",")
	if !ok || len(fields) != marksFields || !providerkit.IsDNSLabel(fields[0]) {
		return volumeMarks{}, false
	}
	for i := range fields {
		field, err := unescape(fields[i])
		if err != nil {
			return volumeMarks{}, false
		}
		fields[i] = field
	}
	return volumeMarks{fields[0], fields[1], fields[2], fields[3]}, true
}

// escape makes text safe for a file name. A slash becomes "=" to keep owners readable.
func escape(text string) string { return strings.ReplaceAll(url.QueryEscape(text), "%2F", "=") }

func unescape(text string) (string, error) {
	return url.QueryUnescape(strings.ReplaceAll(text, "=", "%2F"))
}
