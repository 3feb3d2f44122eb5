package page

import (
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	// LiftPath receives the form that lifts a ban.
	LiftPath = "/bans/lift"

	maxBanRows    = 100
	maxBanProxies = 3 // per row; many proxies may share a NAT gateway
)

// Values of a page's "done" parameter after a request to lift a ban.
const (
	DoneLift        = "lift"
	DoneLiftPending = "lift-pending"
	DoneLiftNothing = "lift-nothing"
)

var liftNotices = map[string]Badge{
	DoneLift: {"The ban is lifted.", "good"},
	DoneLiftPending: {
		"The ban is lifted in this process. Others keep it until a worker of this release confirms the lift.", "warn",
	},
	// The second request of a double click finds no ban, so this must read as a success too.
	DoneLiftNothing: {"The ban has ended.", Good},
}

// BansInput holds the data of the bans panel.
type BansInput struct {
	Viewer      Viewer
	Now         time.Time
	List        v1.BanList
	Unavailable string // why the list is missing
	Path        string // of the page that shows the panel
	Done        string // the action just completed, if any
}

// Bans is the view model of the bans panel, which is hidden if it has nothing to say.
type Bans struct {
	Rows     []BanRow
	Count    string
	Note     string
	Notice   Badge
	MayWrite bool
	Back     string // where the form returns to
}

// BanRow is a row of the bans table.
type BanRow struct {
	Domain, Exit string
	Until        Moment
	Proxies      []BanProxy
	More         int // proxies that are not listed
}

// BanProxy links to a proxy that has a banned exit.
type BanProxy struct{ Name, Path string }

// NewBans returns the bans panel.
func NewBans(in BansInput) Bans {
	all := in.List.Items
	b := Bans{
		Count: humanize.Comma(int64(len(all))), Note: in.Unavailable, Notice: liftNotices[in.Done],
		MayWrite: in.Viewer.MayWrite, Back: in.Path,
	}
	if in.List.Stale && len(all) > 0 {
		b.Note = "The bans could not be refreshed, and may be out of date."
	}
	if len(all) > maxBanRows {
		b.Count = "the first " + humanize.Comma(int64(maxBanRows)) + " of " + b.Count + "; egressfleet get bans lists all"
	}
	for _, ban := range all[:min(len(all), maxBanRows)] {
		shown := ban.Proxies[:min(len(ban.Proxies), maxBanProxies)]
		row := BanRow{
			Domain: ban.Domain, Exit: ban.Exit, Until: momentOf(in.Now, ban.Until), More: len(ban.Proxies) - len(shown),
		}
		for _, key := range shown {
			namespace, name, _ := strings.Cut(key, "/")
			row.Proxies = append(row.Proxies, BanProxy{key, Path(namespace, name)})
		}
		b.Rows = append(b.Rows, row)
	}
	return b
}
