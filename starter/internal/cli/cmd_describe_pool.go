package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
)

// maxDescribedMembers limits the table of members; JSON and YAML have all of them.
const maxDescribedMembers = 20

// poolDescription is the output of describe for a Pool.
type poolDescription struct {
	Pool                    v1.Pool        `json:"pool"`
	Members                 []v1.Proxy     `json:"members"`
	Timeline                []v1.PoolEvent `json:"timeline"`
	Bans                    []v1.Ban       `json:"bans,omitempty"`
	membersErr, timelineErr error
	prices                  checkedPrices
}

func (a *app) describePool(ctx context.Context, f Fleet, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	p, err := f.GetPool(ctx, a.namespace, name)
	if err != nil {
		return a.poolError(ctx, f, "describe", name, err)
	}
	d := poolDescription{Pool: redactPool(p), Members: []v1.Proxy{}, prices: a.readPrices(ctx, f)}
	// The members need Visibility and the timeline a worker, so print the rest even if they fail.
	members, err := listMembers(ctx, f, a.namespace, name)
	if err != nil {
		d.membersErr = fmt.Errorf("members: %w", err)
	}
	for _, m := range members {
		m.Spec = m.Spec.Redacted()
		d.Members = append(d.Members, m)
	}
	d.Bans = a.bansOf(ctx, f, members...)
	if d.Timeline, err = f.PoolTimeline(ctx, a.namespace, name); err != nil {
		d.timelineErr = fmt.Errorf("timeline: %w", err)
	}
	return errors.Join(a.printWithReasons(d, d.text(a.view())), d.membersErr, d.timelineErr)
}

func (d poolDescription) text(v view) string {
	timeline := poolEventTable(v, "  ", d.Timeline)
	if d.timelineErr != nil {
		timeline = "  unavailable\n"
	}
	cost := d.prices.fields(d.prices.Pool(d.Pool, d.Members), providersOf(d.Pool)...)
	return formatFields(append(d.fields(v.now), cost...)) + "\nSpread:\n" + d.spread(v) +
		"\nConditions:\n" + conditionTable(v, d.Pool.Status.Conditions) +
		"\nMembers:\n" + d.members(v) + banSection(v, d.Bans) + "\nTimeline:\n" + timeline
}

func (d poolDescription) fields(now time.Time) [][2]string {
	m, spec, s := d.Pool.Metadata, d.Pool.Spec, d.Pool.Status
	member := spec.Template.MemberSpec(v1.SpreadEntry{})
	surge, unavailable := spec.Rollout.Limits(spec.Size())
	var idle, createLimit string
	if spec.Idle.After != "" {
		idle = fmt.Sprintf("shrinks to %d after %s without use", spec.Idle.Replicas, spec.Idle.After)
	}
	if limit := cmp.Or(s.MaxCreatesPerHour, spec.MaxCreatesPerHour); limit > 0 {
		createLimit = fmt.Sprintf("%d members an hour", limit)
	}
	maxBans := ""
	if n := spec.Rotation.MaxBans; n > 0 {
		maxBans = strconv.Itoa(n)
	}

	return [][2]string{
		{"Name", fullName(m)},
		{"UID", m.UID},
		{"Created", formatTime(now, m.CreatedAt)},
		{"Labels", formatLabels(m.Labels)},
		{"Replicas", strconv.Itoa(spec.Size())},
		{"Member labels", formatLabels(spec.Template.Labels)},
		{"Cloud-init", formatCloudInit(member.CloudInit)},
		{"Port", strconv.Itoa(member.Port)},
		{"Login", formatSecretRef(member.AuthRef)},
		{"TLS", formatSecretRef(member.TLS)},
		{"Drain timeout", string(member.DrainTimeout)},
		{"Max age", string(spec.Rotation.MaxAge)},
		{"Max bans", maxBans},
		{"Rollout", fmt.Sprintf("at most %d extra and %d unavailable", surge, unavailable)},
		{"Min ready", string(spec.Rollout.MinReady)},
		{"Idle", idle},
		{"Create limit", createLimit},
		{"Generation", fmt.Sprintf("%d, observed %d", m.Generation, s.ObservedGeneration)},
		{"Phase", string(s.Phase) + ", " + summary.PoolProgress(d.Pool)},
		{"Exit IPs", strconv.Itoa(s.DistinctExitIPs)},
		{"Next rotation", formatTime(now, s.NextRotationAt)},
	}
}

func (d poolDescription) spread(v view) string {
	rows := [][]string{
		{"PROVIDER", "PLACEMENT", "WEIGHT", "MAX", "STANDBY", "MEMBERS", "READY", "REASON", "NEXT", "MESSAGE"},
	}
	for _, e := range d.Pool.Spec.Entries() {
		var s v1.SpreadStatus
		for _, observed := range d.Pool.Status.Spread { // the status may be of an earlier spec
			if observed.Provider == e.Provider && observed.Placement == e.Placement {
				s = observed
			}
		}
		var limit, standby string
		if e.Max > 0 {
			limit = strconv.Itoa(e.Max)
		}
		if e.Standby {
			standby = "yes"
		}
		rows = append(rows, []string{
			e.Provider, formatPlacement(e.Placement), strconv.Itoa(e.Weight), limit, standby, strconv.Itoa(s.Replicas),
			strconv.Itoa(s.ReadyReplicas), cmp.Or(s.Cause, s.Reason), untilNext(v.now, s.RetryAt), oneLine(s.Message),
		})
	}
	return v.Table("  ", rows)
}

// members lists first those that are not operating normally.
func (d poolDescription) members(v view) string {
	switch {
	case d.membersErr != nil:
		return "  unavailable\n"
	case len(d.Members) == 0:
		return "  none\n"
	}
	var unusual, normal [][]string
	for _, p := range d.Members {
		if summary.Reason(p) != "" {
			unusual = append(unusual, proxyRow(v, p))
		} else {
			normal = append(normal, proxyRow(v, p))
		}
	}
	rows := slices.Concat([][]string{proxyHeader(v)}, unusual, normal)
	if more := len(d.Members) - maxDescribedMembers; more > 0 {
		m := d.Pool.Metadata
		return v.Table("  ", rows[:1+maxDescribedMembers]) +
			fmt.Sprintf("  and %d more; %s lists all\n", more, suggest(m.Namespace, "get --pool "+m.Name))
	}
	return v.Table("  ", rows)
}
