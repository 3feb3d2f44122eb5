package runsummary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

const (
	maxShownExits = 6
	// longCrawl is the time after which a client has opened the connections that it is going to use.
	longCrawl = time.Minute
	// An idle exit has had less than one part in idleShare of an even share of the requests.
	idleShare = 10
)

// Exit is the traffic through one exit.
type Exit struct {
	Name string `json:"name"` // the address that sites see, or the ID of a list entry
	runlink.Exit
}

func exitsOf(traffic runlink.Traffic) []Exit {
	exits := []Exit{}
	for name, counted := range traffic.Exits {
		exits = append(exits, Exit{Name: name, Exit: *counted})
	}
	slices.SortFunc(exits, func(a, b Exit) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.Name, b.Name))
	})
	return exits
}

func requestsOf(exits []Exit) (requests int64) {
	for _, e := range exits {
		requests += e.Requests
	}
	return requests
}

// exitsLine returns "" if no request has gone through an exit.
func (s *Summary) exitsLine() string {
	if requestsOf(s.Exits) == 0 {
		return ""
	}
	shown := s.Exits[:min(len(s.Exits), maxShownExits)]
	var parts []string
	for _, e := range shown {
		parts = append(parts, fmt.Sprintf("%s×%d", terminal.Clean(e.Name), e.Requests))
	}
	if rest := s.Exits[len(shown):]; len(rest) > 0 {
		parts = append(parts, fmt.Sprintf("(%d more)×%d", len(rest), requestsOf(rest)))
	}
	return "  Requests by exit: " + strings.Join(parts, ", ") + "\n"
}

// Crawl is what WarnOfIdleExits needs to know beyond the traffic.
type Crawl struct {
	Took time.Duration // by the command
	// MayRotate is true if --user tls-intercept would give each request the next exit, and is not in use.
	MayRotate bool
	IsBilled  func(provider string) bool
}

// WarnOfIdleExits follows SetTraffic. It judges only the exits that the command had from its start, and excuses one
// with a failure, which may have been banned or down.
func (s *Summary) WarnOfIdleExits(crawl Crawl) {
	paid := slices.DeleteFunc(slices.Clone(s.Exits), func(e Exit) bool {
		return !e.ReadyAtStart || !crawl.IsBilled(e.Provider)
	})
	total := requestsOf(s.Exits)
	idle := 0
	for _, e := range paid {
		if e.Failures == 0 && e.Requests*idleShare*int64(len(s.Exits)) < total {
			idle++
		}
	}
	if idle == 0 || crawl.Took < longCrawl {
		return
	}
	fix := "to pay for fewer, lower replicas in pool.yaml"
	if crawl.MayRotate {
		fix = "a connection stays on one exit, so give each request the next with --user tls-intercept, " +
			"or lower replicas in pool.yaml"
	}
	s.Warnings = append(s.Warnings,
		fmt.Sprintf("the command has hardly used %d of %s; %s", idle, explain.Plural(len(paid), "paid exit"), fix))
}
