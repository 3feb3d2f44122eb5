package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// view holds the options for rendering tables.
type view struct {
	terminal.Screen
	now        time.Time
	namespaces bool // show the NAMESPACE column
	wide       bool // show the extra columns
	costs      poolCosts
}

func (a *app) view() view {
	return view{Screen: a.screen(), now: a.Now(), namespaces: a.namespace == "", wide: a.output == outputWide}
}

func (a *app) screen() terminal.Screen {
	if a.OutScreen == nil {
		return terminal.Screen{}
	}
	return a.OutScreen()
}

func (v view) withNamespaces() view {
	v.namespaces = true
	return v
}

// proxyTable renders one row per proxy. Condition messages are too long for it; describe shows
// them.
func proxyTable(v view, proxies []v1.Proxy) string {
	if len(proxies) == 0 {
		return "no proxies\n"
	}
	rows := [][]string{proxyHeader(v)}
	for _, p := range proxies {
		rows = append(rows, proxyRow(v, p))
	}
	return v.Table("", rows)
}

func proxyHeader(v view) []string {
	header := []string{"NAME", "PROVIDER", "PHASE", "ADDRESS", "REASON", "AGE"}
	if v.namespaces {
		header = append([]string{"NAMESPACE"}, header...)
	}
	if v.wide {
		header = append(header, "HEALTH", "NEXT", "EGRESS", "PLACEMENT", "INSTANCE", "LABELS", "POOL")
	}
	return header
}

func proxyRow(v view, p v1.Proxy) []string {
	s := p.Status
	row := []string{
		p.Metadata.Name, p.Spec.Provider, string(s.Phase), summary.Address(p), summary.Reason(p),
		age(v.now, p.Metadata.CreatedAt),
	}
	if v.namespaces {
		row = append([]string{p.Metadata.Namespace}, row...)
	}
	if v.wide {
		row = append(row, formatHealth(s.Healthy), untilNext(v.now, cmp.Or(s.DrainUntil, s.NextAttemptAt)), s.EgressIP,
			formatPlacement(p.Placed()), s.ProviderID, formatLabels(p.Metadata.Labels), p.Metadata.Pool)
	}
	return row
}

func poolTable(v view, pools []v1.Pool) string {
	if len(pools) == 0 {
		return "no pools\n"
	}
	header := []string{"NAME", "PROVIDER", "PHASE", "READY", "UPDATED", "EXITS", "REASON", "AGE"}
	if v.namespaces {
		header = append([]string{"NAMESPACE"}, header...)
	}
	if v.wide {
		header = append(header, "MEMBERS", "DELETING", "MAX-AGE", "NEXT", "LABELS", "STRANDED",
			"MONTHLY", "TRAFFIC", "PRICES")
	}
	rows := [][]string{header}
	for _, p := range pools {
		rows = append(rows, poolRow(v, p))
	}
	return v.Table("", rows)
}

func poolRow(v view, p v1.Pool) []string {
	s := p.Status
	row := []string{
		p.Metadata.Name, strings.Join(providersOf(p), ","), string(s.Phase),
		fmt.Sprintf("%d/%d", s.ReadyReplicas, s.DesiredReplicas), strconv.Itoa(s.UpdatedReplicas),
		strconv.Itoa(s.DistinctExitIPs), summary.PoolReason(p), age(v.now, p.Metadata.CreatedAt),
	}
	if v.namespaces {
		row = append([]string{p.Metadata.Namespace}, row...)
	}
	if v.wide {
		row = append(row, strconv.Itoa(s.Replicas), strconv.Itoa(s.DeletingReplicas), string(p.Spec.Rotation.MaxAge),
			untilNext(v.now, s.NextRotationAt), formatLabels(p.Spec.Template.Labels), strconv.Itoa(s.StrandedReplicas))
		row = append(row, v.costs.cells(p)...)
	}
	return row
}

// providersOf returns the distinct providers of a Pool, in the order of its spread.
func providersOf(p v1.Pool) (names []string) {
	for _, e := range p.Spec.Entries() {
		if !slices.Contains(names, e.Provider) {
			names = append(names, e.Provider)
		}
	}
	return names
}

// formatHealth returns "" until a probe has been conclusive.
func formatHealth(healthy *bool) string {
	switch {
	case healthy == nil:
		return ""
	case *healthy:
		return "healthy"
	default:
		return "unhealthy"
	}
}

func untilNext(now, next time.Time) string {
	if next.IsZero() {
		return ""
	}
	return "in " + age(next, now)
}
