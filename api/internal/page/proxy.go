package page

import (
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// ProxyInput is the input of NewProxy.
type ProxyInput struct {
	Viewer    Viewer
	Now       time.Time
	Proxy     v1.Proxy
	Events    []v1.Event    // oldest first
	NoEvents  string        // why the timeline is unavailable
	Providers []v1.Provider // with their checks
	Bans      Bans
	Workflow  func(namespace, name string) string
	Done      string // the action just completed, if any
	IsRefresh bool   // of a page that is already open
	Key       string // idempotency key for the page's forms
	// Traffic covers only this proxy. It is zero without a gateway.
	Traffic   v1.Statistics
	NoTraffic string // why Traffic is unavailable
}

// Proxy is the view model of a proxy's page.
type Proxy struct {
	Viewer
	Title string
	Row
	Facts      []Fact
	Labels     []string
	Conditions []Condition
	Events     []Event // newest first
	NoEvents   string
	LastError  *Event
	Firewall   string // what is wrong with the provider's sourceRanges
	Bans       Bans
	Notice     actionNotice
	Key        string
	Gone       bool    // being deleted, so no action is offered
	Charts     []chart // empty without traffic
	Sites      sitesPanel
	NoTraffic  string
}

// Fact is a row of the details list.
type Fact struct{ Label, Value string }

// Condition is a row of the conditions table.
type Condition struct {
	Type, Reason, Message string
	Status                Badge
	Since                 Moment
}

// Event is a row of the timeline.
type Event struct {
	Phase                 Badge
	Reason, Class, Detail string
	At                    Moment
}

// NewProxy builds a proxy's page.
func NewProxy(in ProxyInput) Proxy {
	p := Proxy{
		Viewer: in.Viewer, Title: in.Proxy.Metadata.Name, Row: rowOf(in.Now, in.Proxy, in.Workflow), Facts: facts(in),
		NoEvents: in.NoEvents, Notice: proxyNotice(in.Done, in.Proxy), Key: in.Key,
		Gone: in.Proxy.Status.Phase == v1.PhaseDeleting, Bans: in.Bans,
	}
	p.Labels, p.Firewall = labelPairs(in.Proxy.Metadata.Labels), firewallProblem(in.Providers, in.Proxy.Spec.Provider)
	p.Notice.TakesFocus = !in.IsRefresh
	p.NoTraffic = in.NoTraffic
	p.Sites = sitesPanelOf(SitesInput{Now: in.Now, Statistics: in.Traffic, proxy: true}, len(in.Traffic.Sites))
	if in.Traffic.Total.Requests > 0 {
		p.Charts = chartsOf(in.Now, in.Traffic.Total, in.Traffic.History)
	}
	for _, c := range in.Proxy.Status.Conditions {
		p.Conditions = append(p.Conditions, Condition{
			c.Type, c.Reason, c.Message, Badge{string(c.Status), conditionTone(c)}, momentOf(in.Now, c.LastTransitionTime),
		})
	}
	for _, e := range slices.Backward(in.Events) {
		event := Event{phaseBadge(e.Phase), e.Reason, e.Class, e.Detail, momentOf(in.Now, e.At)}
		p.Events = append(p.Events, event)
		if e.Class != "" && p.LastError == nil {
			p.LastError = &event
		}
	}
	return p
}

func conditionTone(c v1.Condition) Tone {
	switch {
	case isFailing(c):
		return Bad
	case c.Type == v1.ConditionHeld && c.Status == v1.ConditionTrue, c.Type == v1.ConditionReplacementPending,
		c.Type == v1.ConditionRetiring:
		return Warn
	case c.Status == v1.ConditionTrue, c.Type == v1.ConditionOpenProxy && c.Status == v1.ConditionFalse:
		return Good
	default:
		return Off
	}
}

// facts returns the non-empty details of a proxy.
func facts(in ProxyInput) []Fact {
	p, place := in.Proxy, in.Proxy.Placed()
	return nonEmpty([]Fact{
		{"Address", addressOf(p)},
		{"Certificate expires", momentOf(in.Now, p.Status.Certificate.NotAfter).Text},
		{"Exit IP", p.Status.EgressIP},
		{"Provider", p.Spec.Provider},
		{"Instance", p.Status.ProviderID},
		{"Region", place.Region},
		{"Zone", place.Zone},
		{"Machine type", place.MachineType},
		{"Image", place.Image},
		{"Instance created", momentOf(in.Now, p.Status.InstanceCreatedAt).Text},
		{"Proxy created", momentOf(in.Now, p.Metadata.CreatedAt).Text},
		{"Generation", generation(p.Metadata.Generation, p.Status.ObservedGeneration)},
		{"UID", p.Metadata.UID},
		{"Replace if unhealthy for", string(p.Spec.HealthCheck.ReplaceAfter)},
		{"Replacement due", momentOf(in.Now, p.ReplaceAt()).Text},
		{"Drain timeout", string(p.Spec.DrainTimeout)},
		{"Health check", disabled(p.Spec.HealthCheck.Disabled)},
	})
}

func nonEmpty(facts []Fact) []Fact {
	return slices.DeleteFunc(facts, func(f Fact) bool { return f.Value == "" })
}

func disabled(off bool) string {
	if off {
		return "disabled"
	}
	return ""
}

// generation includes the observed generation while it lags.
func generation(current, observed int64) string {
	text := strconv.FormatInt(current, 10)
	if observed != current {
		text += " (observed: " + strconv.FormatInt(observed, 10) + ")"
	}
	return text
}

// sentence capitalises text and ends it with a full stop.
func sentence(text string) string {
	if text == "" {
		return ""
	}
	return strings.ToUpper(text[:1]) + strings.TrimSuffix(text[1:], ".") + "."
}
