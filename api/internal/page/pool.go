package page

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// maxMemberRows limits a Pool's page; the overview pages through all members.
const maxMemberRows = 50

// PoolInput is the input of NewPool.
type PoolInput struct {
	Viewer      Viewer
	Now         time.Time
	Pool        v1.Pool
	Members     []v1.Proxy
	NoMembers   string         // why the members are unavailable
	Events      []v1.PoolEvent // oldest first
	NoEvents    string         // why the timeline is unavailable
	Gateway     *url.URL       // nil if unknown
	WorkflowURL string
	Done        string // the action just completed, if any
	IsRefresh   bool   // of a page that is already open
	Key         string // idempotency key for the page's forms
	Bans        Bans
	Prices      map[string]*v1.ProviderPrices // by provider
	Providers   []v1.Provider                 // with their checks
	// StaleSince is when the Members were read, if they could not be refreshed since.
	StaleSince time.Time
}

// Pool is the view model of a Pool's page.
type Pool struct {
	Firewalls []Fact // what is wrong with the sourceRanges of its providers
	Viewer
	Title string
	PoolRow
	WorkflowURL string
	Facts       []Fact
	Labels      []string
	Conditions  []Condition
	Spread      []Spread
	Table       Table
	Count       string // of the members in the table
	NoMembers   string
	Events      []Event // newest first
	NoEvents    string
	Notice      actionNotice
	Scale       Form
	Bans        Bans
	Gone        bool // being deleted, so no action is offered
	Costs       costTable
	// StaleSeconds is the age of the members if they could not be refreshed, and otherwise 0.
	StaleSeconds int
}

// Spread is a row of the spread table.
type Spread struct {
	Provider, Place string
	Weight, Max     int
	Standby         bool
	Ready           Progress // of the entry's members
	Problem         string
	Retry           Moment
}

// NewPool builds a Pool's page.
func NewPool(in PoolInput) Pool {
	shown := in.Members[:min(len(in.Members), maxMemberRows)]
	p := Pool{
		Viewer: in.Viewer, Title: in.Pool.Metadata.Name, PoolRow: poolRowOf(in.Now, in.Pool, in.Gateway, in.Viewer),
		WorkflowURL: in.WorkflowURL, Facts: poolFacts(in.Now, in.Pool), Labels: labelPairs(in.Pool.Spec.Template.Labels),
		Spread: spreadOf(in.Now, in.Pool), Table: tableOf(in.Now, shown, nil), NoMembers: in.NoMembers,
		Count: countText(len(shown), len(in.Members), len(shown) < len(in.Members)), NoEvents: in.NoEvents,
		Notice: poolNotice(in.Done, in.Pool), Gone: in.Pool.Status.Phase == v1.PoolDeleting, Bans: in.Bans,
	}
	p.Notice.TakesFocus = !in.IsRefresh
	p.Cost = costOf(price.ByProvider(in.Prices).Pool(in.Pool, in.Members))
	p.Costs = costTable{Cost: p.Cost, Rows: costRows(in.Prices, in.Members, nil, nil)}
	p.Firewalls = firewallProblems(in.Providers, in.Pool.Spec.Entries())
	if !in.StaleSince.IsZero() {
		p.StaleSeconds = staleSeconds(in.Now, in.StaleSince)
	}
	// The same in every row.
	p.Table.Pools = false
	p.Table.Labels = false
	p.Scale = Form{Key: in.Key, Inputs: []Input{replicasInput(strconv.Itoa(in.Pool.Spec.Size()))}}
	for _, c := range in.Pool.Status.Conditions {
		status := Badge{string(c.Status), poolConditionTone(c)}
		p.Conditions = append(p.Conditions, Condition{
			c.Type, c.Reason, poolConditionMessage(in.Pool.Status, c), status, momentOf(in.Now, c.LastTransitionTime),
		})
	}
	for _, e := range slices.Backward(in.Events) {
		p.Events = append(p.Events, Event{Reason: e.Reason, Detail: e.Detail, At: momentOf(in.Now, e.At)})
	}
	return p
}

// Write renders the page as HTML.
func (p Pool) Write(w io.Writer) error { return write(w, "pool", p) }

// poolConditionMessage replaces the messages that would read "3 of 2 members" while a Pool has more than it wants. The
// Pool's workflow stores them in its history, so they cannot change there.
func poolConditionMessage(s v1.PoolStatus, c v1.Condition) string {
	isChanging := c.Status == v1.ConditionTrue && c.Reason != v1.ReasonRotating
	switch {
	case s.ReadyReplicas <= s.DesiredReplicas:
		return c.Message
	case c.Type == v1.ConditionAvailable, c.Type == v1.ConditionProgressing && isChanging:
		return summary.ReadyCount(s.ReadyReplicas, s.DesiredReplicas)
	default:
		return c.Message
	}
}

func poolConditionTone(c v1.Condition) Tone {
	switch isTrue := c.Status == v1.ConditionTrue; {
	case c.Type == v1.ConditionAvailable && isTrue:
		return Good
	case c.Type == v1.ConditionStalled:
		return Bad
	case c.Type == v1.ConditionAvailable, slices.Contains(poolWarnings, c.Type):
		return Warn
	case c.Type == v1.ConditionProgressing && isTrue:
		return Wait
	default:
		return Off
	}
}

// spreadOf matches entries by place, because the status can lag behind the spec.
func spreadOf(now time.Time, p v1.Pool) (rows []Spread) {
	for _, e := range p.Spec.Entries() {
		var s v1.SpreadStatus
		for _, candidate := range p.Status.Spread {
			if candidate.Provider == e.Provider && candidate.Placement == e.Placement {
				s = candidate
			}
		}
		place := cmp.Or(e.Placement.Zone, e.Placement.Region) + " " + e.Placement.MachineType
		rows = append(rows, Spread{
			Provider: e.Provider, Place: strings.TrimSpace(place), Weight: e.Weight, Max: e.Max, Standby: e.Standby,
			Ready: progressOf(s.ReadyReplicas, s.Replicas, Good), Problem: reasonText(cmp.Or(s.Cause, s.Reason), s.Message),
			Retry: momentOf(now, s.RetryAt),
		})
	}
	return rows
}

func poolFacts(now time.Time, p v1.Pool) []Fact {
	spec := p.Spec
	member := spec.Template.MemberSpec(v1.SpreadEntry{})
	surge, unavailable := spec.Rollout.Limits(spec.Size())
	facts := []Fact{
		{"Replicas", strconv.Itoa(spec.Size())},
		{"Rollout limits", fmt.Sprintf("%d extra, %d unavailable", surge, unavailable)},
		{"Minimum ready time", string(spec.Rollout.MinReady)},
		{"Maximum age", string(spec.Rotation.MaxAge)},
	}
	if n := spec.Rotation.MaxBans; n > 0 {
		facts = append(facts, Fact{"Maximum bans", strconv.Itoa(n)})
	}
	if spec.Idle.After != "" {
		facts = append(facts, Fact{"When unused", fmt.Sprintf("shrinks to %d after %s", spec.Idle.Replicas, spec.Idle.After)})
	}
	if limit := p.Status.MaxCreatesPerHour; limit > 0 {
		facts = append(facts, Fact{"Create limit", humanize.Comma(int64(limit)) + " per hour"})
	}
	return nonEmpty(append(facts,
		Fact{"Port", strconv.Itoa(member.Port)},
		Fact{"Drain timeout", string(member.DrainTimeout)},
		Fact{"Health check", disabled(member.HealthCheck.Disabled)},
		Fact{"Created", momentOf(now, p.Metadata.CreatedAt).Text},
		Fact{"Generation", generation(p.Metadata.Generation, p.Status.ObservedGeneration)},
	))
}
