package cli

import (
	"cmp"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// siteExit is a row of "top SITE".
type siteExit struct {
	traffic v1.Traffic
	state   string // empty if the gateway is too old to tell
	unused  bool   // the gateway has the exit, but does not use it for the site
	// uncounted is true if the exit may have traffic that was beyond the limit of the response.
	uncounted bool
}

// siteExits joins the state of every exit with its traffic. The unused exits come first, and the others keep the
// order of their traffic. limit is the one with which the site was requested.
//
// Traffic is counted by address, so proxies that share one show the same figures.
func siteExits(v view, site v1.SiteTraffic, limit int) []siteExit {
	var exits []siteExit
	hasTraffic := map[string]bool{}
	for _, traffic := range site.Exits {
		hasTraffic[traffic.Name] = true
		exits = append(exits, exitsWithTraffic(v, traffic, site.ExitStates)...)
	}
	for _, state := range site.ExitStates {
		if hasTraffic[state.Name] {
			continue
		}
		exit := newSiteExit(v, v1.Traffic{}, state)
		exit.uncounted = len(site.Exits) >= limit
		exits = append(exits, exit)
	}
	slices.SortStableFunc(exits, func(a, b siteExit) int { return cmp.Compare(a.rank(), b.rank()) })
	return exits
}

func exitsWithTraffic(v view, traffic v1.Traffic, states []v1.ExitState) (exits []siteExit) {
	if len(states) == 0 {
		return []siteExit{{traffic: traffic}}
	}
	for _, state := range states {
		if state.Name == traffic.Name {
			exits = append(exits, newSiteExit(v, traffic, state))
		}
	}
	if len(exits) == 0 {
		return []siteExit{{traffic: traffic, state: stateGone}}
	}
	return exits
}

const (
	stateInUse = "in use"
	stateGone  = "gone" // the exit has carried traffic, and has since been deleted or replaced
)

func newSiteExit(v view, traffic v1.Traffic, state v1.ExitState) siteExit {
	// A narrow screen has no PROXY column, and a proxy without an address needs some name.
	traffic.Name = cmp.Or(state.Name, state.Proxy)
	traffic.Proxy = cmp.Or(state.Proxy, state.Address)
	return siteExit{traffic: traffic, state: stateText(v, state), unused: state.Reason != ""}
}

// stateText puts the message last, where a narrow screen cuts it off.
func stateText(v view, state v1.ExitState) string {
	if state.Reason == "" {
		return stateInUse
	}
	text := state.Reason
	if !state.Until.IsZero() {
		text += ", " + age(state.Until, v.now) + " left"
	}
	if state.Message != "" {
		text += ": " + state.Message
	}
	return text
}

func (e siteExit) rank() int {
	switch {
	case e.unused:
		return 0
	case e.state == stateGone:
		return 2
	default:
		return 1
	}
}

func (e siteExit) row(v view) []string {
	row := trafficRow(v, e.traffic, e.traffic.Proxy)
	if e.uncounted {
		row[requestsColumn] = ""
	}
	return append(row, e.state)
}
