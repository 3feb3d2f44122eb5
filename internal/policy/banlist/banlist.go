// Package banlist reads and writes the keys of the feedback workflow's list, and matches bans, which are stored by
// exit, with the proxies that have those exits.
package banlist

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Active returns the unexpired bans of the feedback workflow's list.
func Active(stored map[string]map[string]int64, now time.Time) (bans []v1.Ban) {
	for domain, exits := range stored {
		for exit, until := range exits {
			if until > now.Unix() && IsExit(exit) {
				bans = append(bans, v1.Ban{Domain: domain, Exit: exit, Until: time.Unix(until, 0).UTC()})
			}
		}
	}
	return bans
}

// Select returns the bans that match s, sorted, each with those of the proxies that have its exit.
// The result is never nil.
func Select(bans []v1.Ban, proxies []*v1.Proxy, s v1.BanSelector) []v1.Ban {
	names, selectedExits := map[string][]string{}, map[string]bool{}
	for _, p := range proxies {
		m, exit := p.Metadata, cmp.Or(p.Status.EgressIP, p.Status.IP)
		names[exit] = append(names[exit], m.Namespace+"/"+m.Name)
		if matches(s.Namespace, m.Namespace) && matches(s.Pool, m.Pool) && matches(s.Proxy, m.Name) {
			selectedExits[exit] = true
		}
	}
	for _, list := range names {
		slices.Sort(list)
	}
	needsProxy := cmp.Or(s.Namespace, s.Pool, s.Proxy) != ""
	selected := []v1.Ban{}
	for _, b := range bans {
		if matches(s.Domain, b.Domain) && matchesExit(s.Exit, b.Exit) && (!needsProxy || selectedExits[b.Exit]) {
			b.Proxies = names[b.Exit]
			selected = append(selected, b)
		}
	}
	slices.SortFunc(selected, compare)
	return selected
}

func matches(want, value string) bool { return want == "" || want == value }

// matchesExit accepts any spelling of an IP address.
func matchesExit(want, exit string) bool {
	if matches(want, exit) {
		return true
	}
	a, _ := netip.ParseAddr(want)
	b, _ := netip.ParseAddr(exit)
	return a.IsValid() && a.Unmap() == b.Unmap()
}

func compare(a, b v1.Ban) int {
	return cmp.Or(strings.Compare(a.Domain, b.Domain), strings.Compare(a.Exit, b.Exit))
}
