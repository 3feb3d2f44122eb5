package runsummary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// maxListedHosts bounds FailingHosts.Names.
const maxListedHosts = 100

// FailingHosts is the hosts that have served no request, mostly for one cause.
type FailingHosts struct {
	// Cause is a proxyerr.Unreached, a v1.Rule, or else a runlink.Cause.
	Cause string   `json:"cause"`
	Count int      `json:"count"`
	Names []string `json:"names"` // the first, in alphabetical order
	// AtLeast is set if the run has had more hosts than it could tell apart.
	AtLeast bool `json:"atLeast,omitempty"`
}

func (all hosts) failing() (groups []FailingHosts) {
	byCause := map[string][]string{}
	for name, host := range all {
		if host.Served > 0 || len(host.Losses) == 0 || name == runlink.Others {
			continue
		}
		main := slices.MaxFunc(host.Losses, func(a, b runlink.Loss) int { return cmp.Compare(a.Count, b.Count) })
		cause := cmp.Or(main.Unreached, string(main.Rule), string(main.Cause))
		byCause[cause] = append(byCause[cause], name)
	}
	for cause, names := range byCause {
		slices.Sort(names)
		groups = append(groups, FailingHosts{
			Cause: cause, Count: len(names), Names: names[:min(len(names), maxListedHosts)], AtLeast: all[runlink.Others] != nil,
		})
	}
	slices.SortFunc(groups, func(a, b FailingHosts) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Cause, b.Cause))
	})
	return groups
}

// failingHostsText returns "" if so few hosts have failed that each can have its latest error quoted.
func (s *Summary) failingHostsText() string {
	total := 0
	var rows [][]string
	for _, group := range s.FailingHosts {
		total += group.Count
		count := fmt.Sprint(group.Count)
		if group.AtLeast {
			count = "at least " + count
		}
		examples := strings.Join(group.Names[:min(len(group.Names), maxNamedSites)], ", ")
		if group.Count > maxNamedSites {
			examples += ", …"
		}
		rows = append(rows, []string{describeCause(group.Cause), count, terminal.Clean(examples)})
	}
	if total <= maxNamedSites {
		return ""
	}
	return terminal.Screen{}.Table("  ", append([][]string{{"SERVED NOTHING", "HOSTS", "SUCH AS"}}, rows...))
}

func describeCause(cause string) string {
	return cmp.Or(map[string]string{
		string(proxyerr.UnknownName):         "unknown name",
		string(proxyerr.ConnectionRefused):   "connection refused",
		string(proxyerr.NoAnswer):            "connection timed out",
		string(proxyerr.NoNameServer):        "no answer from DNS",
		string(proxyerr.NoRoute):             "no route",
		string(proxyerr.NoConnection):        "no connection",
		string(proxyerr.ForbiddenPort):       "port forbidden by the exits",
		string(proxyerr.BadCertificate):      "bad certificate",
		string(proxyerr.FailedHandshake):     "TLS handshake failed",
		string(proxyerr.NoClientCertificate): "needs a client certificate",
		string(v1.RuleRobots):                "disallowed by robots.txt",
		string(v1.RuleDeny):                  "denied by a rule",
		string(v1.RuleSites):                 "not among the token's sites",
		string(v1.RuleExits):                 "no exit in its rule",
		string(v1.RuleBudget):                "budget spent",
		string(runlink.LostAsPrivate):        "private address",
		string(runlink.LostToStatus):         "error status",
		string(runlink.LostToError):          "no response",
		string(runlink.LostToCut):            "cut by the fleet",
		string(runlink.LostWithoutExit):      "no exit",
	}[cause], "given up in the queue")
}

// isMinor reports whether some hosts are a small part of a broad crawl, both by their number and by their requests.
func (s *Summary) isMinor(l lost) bool {
	hasFewHosts := float64(len(l.hosts)) < sitestats.MainShare*float64(len(s.hosts))
	hasFewRequests := float64(l.requests) < sitestats.MainShare*float64(s.Served+s.Lost)
	return hasFewHosts && hasFewRequests
}
