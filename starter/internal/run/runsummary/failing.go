package runsummary

import (
	"cmp"
	"fmt"
	"net/http"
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
	// Cause is a proxyerr.Unreached, a v1.Rule, a runlink.Queue, or one of the words of causeOfHost.
	Cause string   `json:"cause"`
	Count int      `json:"count"`
	Names []string `json:"names"` // the first, in alphabetical order
	// AtLeast is set if the run has had more hosts than it could tell apart.
	AtLeast bool `json:"atLeast,omitempty"`
}

func (s *Summary) failingHosts() (groups []FailingHosts) {
	causesByHost := map[string]map[string]int64{}
	for l, count := range s.losses {
		isTried := l.Miss != runlink.MissedUnsent && l.Miss != runlink.MissedUnasked
		if l.host.served > 0 || !isTried || l.host.name == "" || l.host.name == runlink.Others {
			continue
		}
		if causesByHost[l.host.name] == nil {
			causesByHost[l.host.name] = map[string]int64{}
		}
		causesByHost[l.host.name][causeOfHost(l)] += count
	}

	byCause := map[string][]string{}
	for name, causes := range causesByHost {
		main := mostFrequentFirst(causes)[0]
		byCause[main] = append(byCause[main], name)
	}
	hasOthers := s.hosts[runlink.Others] != nil
	for cause, names := range byCause {
		slices.Sort(names)
		groups = append(groups, FailingHosts{
			Cause: cause, Count: len(names), Names: names[:min(len(names), maxListedHosts)], AtLeast: hasOthers,
		})
	}
	slices.SortFunc(groups, func(a, b FailingHosts) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Cause, b.Cause))
	})
	return groups
}

// causeOfHost returns a FailingHosts.Cause. Scripts read those, so they must stay as they are.
func causeOfHost(l loss) string {
	switch {
	case l.Rule != "":
		return string(l.Rule)
	case l.IsPrivate:
		return "private"
	case l.Miss == runlink.MissedWithoutExit, l.Miss == runlink.MissedInPause, l.Miss == runlink.MissedByCut:
		return string(l.Miss)
	case l.Queue != "":
		return string(l.Queue)
	case l.Unreached != "":
		return l.Unreached
	case l.status >= http.StatusBadRequest:
		return "status"
	default:
		return "error"
	}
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

// describeCause takes a runlink.Miss or a FailingHosts.Cause.
func describeCause(cause string) string {
	const inQueue = "given up in the queue"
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
		"private":                            "private address",
		"status":                             "error status",
		"error":                              "no response",
		string(runlink.QueueOfRate):          inQueue,
		string(runlink.QueueOfAssetRate):     inQueue,
		string(runlink.QueueOfCrawlDelay):    inQueue,
		string(runlink.QueueOfResponseTime):  inQueue,
		string(runlink.QueueOfConnections):   inQueue,
		string(runlink.MissedInQueue):        inQueue,
		string(runlink.MissedInPause):        "given up in a pause",
		string(runlink.MissedWithoutExit):    "no exit",
		string(runlink.MissedByCut):          "cut by the fleet",
		string(runlink.MissedByServerError):  "server error",
		string(runlink.MissedByRateLimit):    "rate limited",
		string(runlink.MissedWithoutRobots):  "robots.txt unreadable",
		string(runlink.MissedUnanswered):     "no response",
		string(runlink.MissedBrokenOff):      "broken off by the site",
		string(runlink.MissedGivenUp):        "given up by the crawler",
		string(runlink.MissedUnsent):         "not sent",
		string(runlink.MissedUnasked):        "tunnel without a request",
	}[cause], terminal.Clean(cause))
}

// isMinor reports whether some hosts are a small part of a broad crawl, both by their number and by their requests.
func (s *Summary) isMinor(l lost) bool {
	hasFewHosts := float64(len(l.hosts)) < sitestats.MainShare*float64(len(s.hosts))
	hasFewRequests := float64(l.requests) < sitestats.MainShare*float64(s.Served+s.Lost)
	return hasFewHosts && hasFewRequests
}
