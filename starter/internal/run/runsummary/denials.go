package runsummary

import (
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// denialWarnings names the sites at which the change of exits seems to have cost pages.
func (s *Summary) denialWarnings() []string {
	var names []string
	for _, site := range s.Sites {
		if !isOthers(site) && deniesOtherExits(s.denials[site.Name]) {
			names = append(names, site.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []string{"one exit was served and the next denied at " + someOf(names, false) +
		"; if links or logins there are tied to an address, keep to one exit with --user session-1, " +
		"or add ,session-1 to the --user that you have"}
}

// deniesOtherExits reports whether a site denies at least two in five of the requests that change the exit, and hardly
// any of those that keep it. With one link on each page, it denies nearly half, and no request may keep its exit.
//
// The failures of each exit would not show that. If every exit fetches some links and follows those of the others, all
// fail equally often, just as they do at pages that are forbidden for everyone.
func deniesOtherExits(d runlink.Denials) bool {
	same := d.SameExit
	other := d.OtherExit
	servesSame := same.Denied*sitestats.FailingShare <= same.Served
	deniesOther := other.Denied >= sitestats.MinFailures && 5*other.Denied >= 2*(other.Denied+other.Served)
	return servesSame && deniesOther
}
