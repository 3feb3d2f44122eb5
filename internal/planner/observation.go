package planner

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
)

// MemberState classifies a member's Proxy. The values are serialised.
type MemberState string

// The states of a member.
const (
	Unobserved MemberState = ""          // created, but not listed yet
	Starting   MemberState = "starting"  // waiting for its instance or its first probe
	Failing    MemberState = "failing"   // like Starting, but with an error or past a deadline
	Ready      MemberState = "ready"     // in discovery and the gateway
	Unhealthy  MemberState = "unhealthy" // was ready, and now fails its probes
	Held       MemberState = "held"
	Deleting   MemberState = "deleting"
)

// Observation is the part of a member's Proxy that the planner needs. It is serialised: add
// fields, but never rename or retype them.
type Observation struct {
	Name  string      `json:"name"`
	UID   string      `json:"uid,omitempty"`
	State MemberState `json:"state,omitempty"`
	// Problem is the reason why the member is Failing, or why its deletion is stuck.
	Problem string `json:"problem,omitempty"`
	// Cause qualifies the Problem CreateFailed; see v1.SpreadStatus.
	Cause string `json:"cause,omitempty"`
	// Vacant is true if the deletion is stuck and no instance is known.
	Vacant   bool   `json:"vacant,omitempty"`
	Retiring bool   `json:"retiring,omitempty"` // health or feedback has requested a replacement
	Exit     string `json:"exit,omitempty"`     // the egress IP as bans know it
	// Unlisted is true if the member is Ready but Visibility, which the gateways read, does not show it.
	Unlisted bool `json:"unlisted,omitempty"`
	// Unverified is the reason of a Ready member's Healthy condition if its latest probe has not passed:
	// Responding or Inconclusive.
	Unverified string `json:"unverified,omitempty"`
	// DrainExtended is true while a Deleting member waits for a response that still flows through it.
	DrainExtended bool `json:"drainExtended,omitempty"`
	Revision
}

// Revision holds hashes of the parts of a member's spec. An empty Check or Content is unknown, and
// matches any other.
type Revision struct {
	Entry    string `json:"entry"`              // provider and placement
	Template string `json:"template"`           // port, cloud-init, authRef and tls
	Check    string `json:"check,omitempty"`    // health check
	Content  string `json:"content,omitempty"`  // content of the secrets
	Settings string `json:"settings,omitempty"` // the fields that are applied in place
}

// Report is a changed Observation, with details that the planner does not store per member.
type Report struct {
	Observation
	Created time.Time `json:"created,omitzero"`
	Message string    `json:"message,omitempty"` // explains Problem; may be left out
	// Served is true if the member has been ready, as far as its Proxy tells.
	Served bool `json:"served,omitempty"`
}

// Changes is the difference between a Pool's records and its members' proxies.
type Changes struct {
	Reports []Report `json:"reports,omitempty"`
	Gone    []string `json:"gone,omitempty"`   // confirmed by a consistent read
	Banned  []string `json:"banned,omitempty"` // all members whose exit some site has banned
	// Bans tells which sites those are. It is nil if the bans could not be read.
	Bans *BanList `json:"bans,omitempty"`
	// Incomplete is true if a size limit left out some reports. Nothing is planned until they follow.
	Incomplete bool `json:"incomplete,omitempty"`
	// ListingDown is true if Visibility has failed, so that only the recorded members were read.
	ListingDown bool `json:"listingDown,omitempty"`
}

// Digest identifies the content of o.
func (o Observation) Digest() string {
	raw, _ := json.Marshal(o) // cannot fail
	return hash(string(raw))
}

// ReportOf classifies a member's Proxy.
func ReportOf(p v1.Proxy, now time.Time) Report {
	_, retiring := p.Status.Condition(v1.ConditionRetiring)
	serves := p.Status.Serving() && !p.Status.AwaitingProbe
	r := Report{
		Observation: Observation{
			Name: p.Metadata.Name, UID: p.Metadata.UID, Retiring: retiring, Exit: cmp.Or(p.Status.EgressIP, p.Status.IP),
			Revision: revisionOf(p.Spec, p.Metadata.Labels),
		},
		Created: p.Metadata.CreatedAt, Served: serves || p.Status.Replacements > 0,
	}
	if p.Status.SpecHash != "" {
		r.Content = ContentHash(p.Status.SpecHash, p.Status.LoginDigest, p.Status.Certificate.SHA256)
	}
	if _, adopted := p.Status.Condition(v1.ConditionAdopted); adopted { // marks store neither
		r.Check = ""
		r.Settings = ""
		r.Served = true
		r.Created = cmp.Or(p.Status.InstanceCreatedAt, r.Created)
	}
	r.classify(p, now)
	return r
}

func (r *Report) classify(p v1.Proxy, now time.Time) {
	s := p.Status
	_, usable := v1.EndpointOf(p)
	switch {
	case s.Phase == v1.PhaseDeleting:
		r.State = Deleting
		r.DrainExtended = p.DrainExtended()
		if failing := r.setProblem(s, v1.ConditionDeleting); failing {
			r.Vacant = s.ProviderID == ""
		} else {
			r.setOverdue(p, now)
		}
	case s.Held:
		r.State = Held
	case servesExpired(s, now): // no client accepts it, and waiting cannot help
		r.State = Failing
		r.Problem = v1.ReasonMembersUnhealthy
		r.Message = "its certificate has expired"
	case usable:
		r.State = Ready
		if s.Unverified() {
			healthy, _ := s.Condition(v1.ConditionHealthy)
			r.Unverified = healthy.Reason
		}
	case s.Serving() && !s.AwaitingProbe:
		r.State = Unhealthy
	case s.Serving() && now.Sub(s.Since) >= p.Spec.Deadlines.FirstHealthy.Or(v1.DefaultFirstHealthy):
		healthy, _ := s.Condition(v1.ConditionHealthy)
		r.State = Failing
		r.Problem = v1.ReasonMembersNotReady
		r.Message = healthy.Reason + ": " + healthy.Message
	case !s.Serving() && r.setProblem(s, v1.ConditionProvisioned):
		r.State = Failing
	default:
		r.State = Starting
		if overdue := r.setOverdue(p, now); overdue {
			r.State = Failing
		}
	}
}

func servesExpired(s v1.ProxyStatus, now time.Time) bool {
	return s.Serving() && s.Certificate.SHA256 != "" && now.After(s.Certificate.NotAfter)
}

// problems are the condition reasons that mean that a create or delete is not succeeding.
var problems = []string{
	v1.ReasonQuotaExceeded, v1.ReasonPermanentError, v1.ReasonTransientError, v1.ReasonCreateFailed,
	v1.ReasonProviderNotConfigured, v1.ReasonProvisioningTimeout, v1.ReasonNeverHealthy, v1.ReasonForeignInstance,
	v1.ReasonStuckDeleting, v1.ReasonMaxInstancesReached, v1.ReasonProviderNotListed,
}

func (r *Report) setProblem(s v1.ProxyStatus, conditionType string) bool {
	c, _ := s.Condition(conditionType)
	if slices.Contains(problems, c.Reason) {
		r.Problem = c.Reason
		r.Message = c.Message
	}
	if c.Reason == v1.ReasonCreateFailed && s.Failure != nil {
		cause, _ := summary.Cause(s)
		r.Cause = cause.Reason
		r.Message = cause.Message
	}
	return r.Problem != ""
}

// revisionOf leaves Content empty. Revisions are stored and compared, so it lists its fields
// explicitly: a different hash would replace every member. A new field must add nothing to a hash
// while it is unset. Package specfield declares where each field belongs.
func revisionOf(s v1.ProxySpec, labels map[string]string) Revision {
	p, check, deadlines := s.Placement, s.HealthCheck, s.Deadlines
	sortedLabels := []byte("{}")
	if len(labels) > 0 {
		sortedLabels, _ = json.Marshal(labels) // cannot fail
	}
	return Revision{
		Entry: hash(s.Provider, p.Region, p.Zone, p.MachineType, p.Image),
		Template: hashWith(secretName(s.TLS),
			fmt.Sprint(s.Port), s.CloudInit.Redacted().Inline, secretName(s.CloudInit.SecretRef), secretName(s.AuthRef)),
		Check: hash(fmt.Sprint(check.Disabled), check.Target, secretName(check.ProxyAuthRef)),
		Settings: hash(string(sortedLabels), string(s.DrainTimeout), string(check.ReplaceAfter),
			string(deadlines.Provisioning), string(deadlines.FirstHealthy), string(deadlines.Delete)),
	}
}

// ContentHash returns the Revision.Content of an instance with that spec hash, login digest and
// certificate fingerprint.
func ContentHash(specHash, loginDigest, certificate string) string {
	return hashWith(certificate, specHash, loginDigest)
}

// hashWith hashes parts and, unless it is empty, a field that released hashes lack.
func hashWith(added string, parts ...string) string {
	if added == "" {
		return hash(parts...)
	}
	return hash(append(parts, added)...)
}

func secretName(ref *v1.SecretRef) string {
	if ref == nil {
		return ""
	}
	return path.Join(ref.Namespace, ref.Name, ref.Key)
}

func hash(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}

// RunsSameAs reports whether a member of revision r can stay for a Pool that wants another.
func (r Revision) RunsSameAs(want Revision) bool {
	known := func(a, b string) bool { return a == "" || b == "" || a == b }
	return r.Entry == want.Entry && r.Template == want.Template &&
		known(r.Check, want.Check) && known(r.Content, want.Content)
}
