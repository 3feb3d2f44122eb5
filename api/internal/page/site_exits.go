package page

import (
	"cmp"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// exitState says whether the gateway uses an exit for a site.
type exitState struct {
	Badge
	Message string
	Left    Moment
}

func exitStateOf(now time.Time, s v1.ExitState) exitState {
	if s.Reason == "" {
		return exitState{Badge: Badge{"in use", Good}}
	}
	return exitState{Badge{s.Reason, Warn}, s.Message, timeLeft(now, s.Until)}
}

// siteExits lists every exit of a site: first those that are not used for it, then those in use, and
// last those that carried its traffic and are gone. Each group keeps the order of the statistics.
func siteExits(now time.Time, site v1.SiteTraffic, proxies KnownProxies) trafficTable {
	positions := map[string]int{}
	for i, exit := range site.Exits {
		positions[exit.Name] = i
	}
	position := func(s v1.ExitState) int {
		if i, ok := positions[s.Name]; ok {
			return i
		}
		return len(site.Exits)
	}
	states := slices.Clone(site.ExitStates)
	slices.SortStableFunc(states, func(a, b v1.ExitState) int { return cmp.Compare(position(a), position(b)) })

	var unused, used, gone []trafficRow
	current := map[string]bool{}
	for _, s := range states {
		traffic := v1.Traffic{Name: s.Name}
		// Proxies behind one NAT gateway share an exit, whose traffic must appear only once.
		if i, ok := positions[s.Name]; ok && !current[s.Name] {
			traffic = site.Exits[i]
		}
		current[s.Name] = true
		traffic.Proxy = s.Proxy
		traffic.Address = s.Address
		row := trafficRowOf(now, traffic)
		row.ProxyPath = proxies.pathOf(s.Proxy)
		row.State = exitStateOf(now, s)
		if s.Reason == "" {
			used = append(used, row)
		} else {
			unused = append(unused, row)
		}
	}
	for _, exit := range site.Exits {
		if !current[exit.Name] {
			row := trafficRowOf(now, exit)
			row.State = exitState{Badge: Badge{"gone", Off}}
			gone = append(gone, row)
		}
	}
	return trafficTable{
		Kind: "Exit", HasStates: true, Rows: slices.Concat(unused, used, gone),
		Count: humanize.Comma(int64(len(used))) + " of " + humanize.Comma(int64(len(states))) + " in use",
	}
}
