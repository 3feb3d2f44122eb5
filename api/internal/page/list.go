package page

import (
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// listPanel shows the entries of the list of upstreams. It has no rows if there is no list.
type listPanel struct {
	Count string
	Rows  []listRow
}

type listRow struct {
	ID, Address string
	State       exitState
	Traffic     *trafficRow // nil if it is not among the exits of the statistics
}

// HasAddresses reports whether the viewer may see the entries' addresses.
func (p listPanel) HasAddresses() bool {
	return slices.ContainsFunc(p.Rows, func(row listRow) bool { return row.Address != "" })
}

func listPanelOf(now time.Time, s v1.Statistics) listPanel {
	panel := listPanel{Count: humanize.Comma(int64(s.ListEntryCount)) + " entries"}
	switch {
	case s.ListEntryCount == 1:
		panel.Count = "1 entry"
	case len(s.ListEntries) < s.ListEntryCount:
		panel.Count = fmt.Sprintf("%d of %s", len(s.ListEntries), panel.Count)
	}
	for _, entry := range s.ListEntries {
		row := listRow{ID: entry.Name, Address: entry.Address, State: exitStateOf(now, entry)}
		if i := slices.IndexFunc(s.Exits, func(t v1.Traffic) bool { return t.Name == entry.Name }); i >= 0 {
			row.Traffic = new(trafficRowOf(now, s.Exits[i]))
		}
		panel.Rows = append(panel.Rows, row)
	}
	return panel
}
