package runlink

import (
	"maps"
	"slices"
	"time"
)

// Hold says that the gateway lets a client's requests wait for a site's pauses, instead of answering them with 429. The
// run only keeps it for the next worker.
type Hold struct {
	Site       string    `json:"site"`
	ClientKind int       `json:"clientKind"` // a runport.ClientKind
	Until      time.Time `json:"until"`      // the latest end of such a pause
}

// Holds has the latest Hold of each site and kind of client. The zero value is empty.
type Holds struct {
	latest map[holdKey]Hold
}

type holdKey struct {
	site       string
	clientKind int
}

// Add replaces the earlier holds of the same sites and kinds.
func (h *Holds) Add(holds ...Hold) {
	if h.latest == nil {
		h.latest = map[holdKey]Hold{}
	}
	for _, hold := range holds {
		h.latest[holdKey{hold.Site, hold.ClientKind}] = hold
	}
}

// List forgets the holds that have ended, and returns the others in no particular order.
func (h *Holds) List() []Hold {
	now := time.Now()
	maps.DeleteFunc(h.latest, func(_ holdKey, hold Hold) bool { return hold.Until.Before(now) })
	return slices.Collect(maps.Values(h.latest))
}
