package page

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// PoolsInput is the input of the overview's Pools panel.
type PoolsInput struct {
	Loaded bool      // false until the Pools have been listed
	Items  []v1.Pool // visible to the viewer
}

// Pools is the overview's Pools panel.
type Pools struct {
	Loaded bool
	Rows   []PoolRow
}

// PoolRow summarises a Pool.
type PoolRow struct {
	Namespace, Name, Path string
	Phase                 Badge
	Ready                 Progress // of the desired members
	Updated               Progress // likewise
	Rollout               string   // what the Pool is doing
	RollingOut            bool     // Updated measures the progress
	Deleting, Exits       int
	Stranded              int
	Providers             string
	NextRotation          Moment
	Problem               string // the most important failing condition, if any
	Members               string // URL that lists them
	GatewayURL            string
	Cost                  Cost
}

// Progress is a count out of a total, with a bar.
type Progress struct {
	Count, Total int
	Tone         Tone
	Width        string // in percent
}

func progressOf(count, total int, tone Tone) Progress {
	p := Progress{Count: count, Total: total, Tone: tone, Width: "0"}
	if total > 0 {
		p.Width = strconv.Itoa(100 * min(count, total) / total)
	}
	return p
}

// Goal completes the count of ready members. A Pool that shrinks or rolls out has more than it wants, and "3 of 2"
// would read as a mistake.
func (p Progress) Goal() string {
	switch {
	case p.Total == 0:
		return "(none wanted)"
	case p.Count > p.Total:
		return fmt.Sprintf("(%d wanted)", p.Total)
	default:
		return fmt.Sprintf("of %d", p.Total)
	}
}

func countReady(proxies []v1.Proxy) (count int) {
	for _, p := range proxies {
		if _, isReady := v1.EndpointOf(p); isReady {
			count++
		}
	}
	return count
}

// PoolPath returns the URL path of a Pool's page.
func PoolPath(namespace, name string) string {
	return "/pools/" + url.PathEscape(namespace) + "/" + url.PathEscape(name)
}

func membersURL(namespace, name string) string {
	return fleetURL(url.Values{"namespace": {namespace}, "pool": {name}}) + "#table-title"
}

func poolsOf(in FleetInput) Pools {
	panel := Pools{Loaded: in.Pools.Loaded}
	members := price.GroupMembers(in.All)
	for _, p := range in.Pools.Items {
		row := poolRowOf(in.Now, p, in.Gateway.URL, in.Viewer)
		row.Cost = costOf(price.ByProvider(in.Prices).Pool(p, members.Of(p)))
		if in.NoProxies == "" && !in.Stale {
			// The Pool's own count follows its members by some seconds, and would contradict the rest of the page.
			row.Ready = progressOf(countReady(members.Of(p)), row.Ready.Total, Good)
		}
		panel.Rows = append(panel.Rows, row)
	}
	return panel
}

func poolRowOf(now time.Time, p v1.Pool, gateway *url.URL, viewer Viewer) PoolRow {
	namespace, name, s := p.Metadata.Namespace, p.Metadata.Name, p.Status
	progressing, _ := s.Condition(v1.ConditionProgressing)
	wanted := s.DesiredReplicas
	if s.Phase == v1.PoolDeleting {
		wanted = 0
	}
	r := PoolRow{
		Namespace: namespace, Name: name, Path: PoolPath(namespace, name), Phase: poolPhaseBadge(s.Phase),
		Ready:   progressOf(s.ReadyReplicas, wanted, Good),
		Updated: progressOf(s.UpdatedReplicas, s.DesiredReplicas, Wait),
		Rollout: rolloutText(p, progressing.Reason), Deleting: s.DeletingReplicas, Exits: s.DistinctExitIPs,
		RollingOut:   progressing.Reason == v1.ReasonRollingOut && s.Phase != v1.PoolDeleting,
		NextRotation: momentOf(now, s.NextRotationAt), Problem: poolProblem(s), Members: membersURL(namespace, name),
		GatewayURL: proxyURL(gateway, viewer, poolUser(namespace, name)), Stranded: s.StrandedReplicas,
	}
	var providers []string
	for _, e := range p.Spec.Entries() {
		if !slices.Contains(providers, e.Provider) {
			providers = append(providers, e.Provider)
		}
	}
	r.Providers = strings.Join(providers, ", ")
	return r
}

func rolloutText(p v1.Pool, reason string) string {
	switch s := p.Status; {
	case s.Phase == v1.PoolDeleting:
		return "deleting"
	case reason == v1.ReasonRollingOut && s.DesiredReplicas > 0:
		return fmt.Sprintf("%d of %d updated", min(s.UpdatedReplicas, s.DesiredReplicas), s.DesiredReplicas)
	case reason == v1.ReasonRotating:
		return "rotating"
	case reason != v1.ReasonComplete:
		return fmt.Sprintf("scaling to %d", s.DesiredReplicas)
	case p.Asleep():
		return fmt.Sprintf("wakes to %d on use", p.Spec.Size())
	default:
		return "complete"
	}
}

func poolPhaseBadge(phase v1.PoolPhase) Badge {
	b := Badge{Text: string(phase), Tone: Wait}
	switch phase {
	case v1.PoolReady:
		b.Tone = Good
	case v1.PoolDegraded:
		b.Tone = Warn
	case v1.PoolStalled:
		b.Tone = Bad
	case v1.PoolIdle, v1.PoolDeleting:
		b.Tone = Off
	case v1.PoolProgressing:
	}
	return b
}

// poolWarnings are the conditions that need attention although the Pool may be Ready, the most
// urgent first. ExitsReused is not one: it matters only during a ban, and the fleet's problems show it then.
var poolWarnings = []string{
	v1.ConditionMembersUnverified, v1.ConditionExitsBanned, v1.ConditionCertificateExpiring, v1.ConditionSpreadDegraded,
	v1.ConditionMembersStranded, v1.ConditionMaxAgeExceeded,
}

func poolProblem(s v1.PoolStatus) string {
	kinds := append([]string{v1.ConditionStalled}, poolWarnings...)
	// If no member is verified, MembersUnverified gives the cause.
	available, _ := s.Condition(v1.ConditionAvailable)
	if s.Phase == v1.PoolDegraded && available.Reason != v1.ReasonNoneVerified {
		kinds = slices.Insert(kinds, 0, v1.ConditionAvailable)
	}
	for _, kind := range kinds {
		if c, ok := s.Condition(kind); ok {
			return reasonText(summary.PoolCause(s, c).Reason, c.Message)
		}
	}
	return ""
}
