package page

import (
	"cmp"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
)

// Tone selects a badge's colour. Colour is never the only indicator.
type Tone string

// Tones, which are also CSS class names.
const (
	Good Tone = "good"
	Bad  Tone = "bad"
	Warn Tone = "warn"
	Wait Tone = "wait" // in progress
	Off  Tone = "off"
)

// Row is a proxy in the table.
type Row struct {
	Namespace, Name, Path string
	Provider, Place       string
	Phase                 Badge
	Health                Badge
	Held                  bool
	DrainEnd              Moment // set while the instance drains
	Address               string // host:port, if assigned
	Since, Next           Moment
	Error                 string // the first failing condition, if any
	WorkflowURL           string // link to the Temporal Web UI, if configured
	ExitIP                string
	LabelText             string
	Pool, PoolPath        string // empty for a standalone proxy
	Retiring              bool   // its Pool is about to replace it
}

// Table is a table of proxies, and the optional columns that it needs.
type Table struct {
	Rows                 []Row
	Pools, Labels, WebUI bool
}

// Columns returns the number of columns.
func (t Table) Columns() int {
	n := 7
	for _, shown := range []bool{t.Pools, t.Labels, t.WebUI} {
		if shown {
			n++
		}
	}
	return n
}

func tableOf(now time.Time, proxies []v1.Proxy, workflow func(namespace, name string) string) Table {
	t := Table{WebUI: workflow != nil}
	for _, p := range proxies {
		r := rowOf(now, p, workflow)
		t.Rows, t.Pools, t.Labels = append(t.Rows, r), t.Pools || r.Pool != "", t.Labels || r.LabelText != ""
	}
	return t
}

// Badge is a short coloured label.
type Badge struct {
	Text string
	Tone Tone
}

func rowOf(now time.Time, p v1.Proxy, workflow func(namespace, name string) string) Row {
	place := p.Placed()
	r := Row{
		Namespace: p.Metadata.Namespace, Name: p.Metadata.Name, Path: Path(p.Metadata.Namespace, p.Metadata.Name),
		Provider: p.Spec.Provider, Place: cmp.Or(place.Zone, place.Region),
		Phase: phaseBadge(p.Status.Phase), Health: healthBadge(p), Held: p.Status.Held, Address: addressOf(p),
		Since: momentOf(now, p.Status.Since), Next: momentOf(now, p.Status.NextAttemptAt), Error: errorText(p),
		DrainEnd: momentOf(now, p.Status.DrainUntil), ExitIP: p.Status.EgressIP,
		LabelText: strings.Join(labelPairs(p.Metadata.Labels), ", "), Pool: p.Metadata.Pool,
	}
	if r.Pool != "" {
		retiring, _ := p.Status.Condition(v1.ConditionRetiring)
		r.PoolPath, r.Retiring = PoolPath(r.Namespace, r.Pool), retiring.Status == v1.ConditionTrue
	}
	if workflow != nil {
		r.WorkflowURL = workflow(p.Metadata.Namespace, p.Metadata.Name)
	}
	return r
}

// Path returns the URL path of a proxy's page.
func Path(namespace, name string) string {
	return "/proxies/" + url.PathEscape(namespace) + "/" + url.PathEscape(name)
}

// KnownProxies holds the namespace/name of each proxy that has a page. Statistics and requests also name proxies that
// have since been deleted.
type KnownProxies map[string]bool

// pathOf returns the Path of a proxy given as namespace/name, or "" if it has no page.
func (k KnownProxies) pathOf(key string) string {
	if !k[key] {
		return ""
	}
	namespace, name, _ := strings.Cut(key, "/")
	return Path(namespace, name)
}

func addressOf(p v1.Proxy) string {
	if p.Status.IP == "" {
		return ""
	}
	return net.JoinHostPort(p.Status.IP, strconv.Itoa(p.InstanceSpec().Port))
}

func phaseBadge(phase v1.Phase) Badge {
	b := Badge{Text: string(phase), Tone: Wait}
	switch phase {
	case v1.PhaseRunning:
		b.Tone = Good
	case v1.PhaseBlocked:
		b.Tone = Bad
	case v1.PhaseDeleting:
		b.Tone = Off
	case v1.PhaseReplacing:
		b.Tone = Warn
	case v1.PhasePending, v1.PhaseProvisioning:
	}
	return b
}

// Health labels.
const healthy, unhealthy, unknown = "healthy", "unhealthy", "unknown"

func healthBadge(p v1.Proxy) Badge {
	switch {
	case p.Status.Healthy == nil && p.Status.AwaitingProbe:
		return Badge{"probing", Wait}
	case p.Status.Healthy == nil:
		return Badge{unknown, Off}
	case *p.Status.Healthy:
		return Badge{healthy, Good}
	default:
		return Badge{unhealthy, Bad}
	}
}

// errorText summarises the most important failing condition.
func errorText(p v1.Proxy) string {
	if c, ok := summary.Cause(p.Status); ok && isFailing(c) {
		return reasonText(c.Reason, c.Message)
	}
	for _, kind := range []string{
		v1.ConditionProvisioned, v1.ConditionReplacementStopped, v1.ConditionHealthy,
		v1.ConditionOpenProxy,
	} {
		if c, ok := p.Status.Condition(kind); ok && isFailing(c) {
			return reasonText(c.Reason, c.Message)
		}
	}
	return ""
}

func reasonText(reason, message string) string {
	if message == "" {
		return reason
	}
	return reason + ": " + message
}

// labelPairs returns sorted key=value pairs.
func labelPairs(labels map[string]string) (pairs []string) {
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		pairs = append(pairs, key+"="+labels[key])
	}
	return pairs
}

// isFailing reports whether a condition may need an operator's attention.
func isFailing(c v1.Condition) bool {
	switch c.Type {
	case v1.ConditionDeleting:
		return c.Reason != v1.ReasonInProgress && c.Reason != v1.ReasonDraining
	case v1.ConditionProvisioned:
		return c.Status == v1.ConditionFalse && c.Reason != v1.ReasonProvisioning && c.Reason != v1.ReasonReplacing &&
			c.Reason != v1.ReasonDraining
	case v1.ConditionHealthy:
		return c.Status == v1.ConditionFalse
	case v1.ConditionOpenProxy, v1.ConditionReplacementStopped:
		return c.Status == v1.ConditionTrue
	default:
		return false
	}
}
