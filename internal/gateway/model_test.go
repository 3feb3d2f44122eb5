package gateway

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

var modelSeeds = flag.Uint64("seeds", 6, "number of seeds for TestModel")

const (
	modelSteps = 12
	modelIDs   = 8
	// neutralSite never blocks or bans an exit, so it shows where sticky ids are pinned.
	neutralSite = "neutral.invalid"
)

// There are too few sites for an exit to be ejected by blocking alone.
var modelSites = []string{site, otherSite, neutralSite}

// modelExit is the truth about an upstream, which the gateway has to find out.
type modelExit struct {
	*testUpstream
	listed, down, wasDown bool
	blockedBy             []string
}

// model changes a fleet at random, and checks the gateway's choices against the truth.
type model struct {
	*lab
	rand     *rand.Rand
	protocol protocol
	exits    []*modelExit
	pins     map[int]*modelExit
	history  []string
}

// TestModel checks selection, stickiness and ejection. Run more seeds with -args -seeds N.
func TestModel(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs many seeded scenarios")
	}
	t.Parallel()
	for seed := range *modelSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, func(t *testing.T, l *lab) {
				m := newModel(l, seed)
				defer func() {
					if t.Failed() {
						t.Logf("%s after: %s", m.protocol, strings.Join(m.history, "; "))
					}
				}()
				for range modelSteps {
					m.checkPins()
					m.change()
					m.sendTraffic()
					m.checkRotation()
				}
			})
		})
	}
}

func newModel(l *lab, seed uint64) *model {
	m := &model{lab: l, rand: rand.New(rand.NewPCG(seed, 0)), pins: map[int]*modelExit{}}
	m.protocol = []protocol{protocolConnect, protocolHTTP, protocolSOCKS}[seed%3]
	l.opts.SpareConnections = seed%6 >= 3
	l.opts.SparesAtList = l.opts.SpareConnections
	l.decidesLate = true
	for _, u := range l.upstreams(working, "a", "b", "c", "d", "e") {
		m.exits = append(m.exits, &modelExit{testUpstream: u, listed: true})
	}
	l.opts.Limits.SessionTimeout = 24 * time.Hour
	l.start()
	m.apply()
	return m
}

func (m *model) apply() {
	var fleet []*testUpstream
	for _, e := range m.exits {
		m.setReachable(e.testUpstream, !e.down)
		e.set(failsFor(squidError([]int{403, 429, 503}[m.rand.IntN(3)], "ERR_CONNECT_FAIL"), e.blockedBy...))
		if e.wasDown = e.wasDown || e.down; e.listed {
			fleet = append(fleet, e.testUpstream)
		}
	}
	m.setFleet(fleet...)
}

func (m *model) change() {
	e, host := m.exits[m.rand.IntN(len(m.exits))], modelSites[m.rand.IntN(2)]
	kind := []string{"down", "down", "block", "block", "block", "list", "ban", "outage"}[m.rand.IntN(8)]
	m.history = append(m.history, fmt.Sprint(kind, " ", e.Metadata.Name, " ", host))
	switch kind {
	case "down":
		e.down = !e.down
	case "list":
		e.listed = !e.listed
	case "block":
		if i := slices.Index(e.blockedBy, host); i >= 0 {
			e.blockedBy = slices.Concat(e.blockedBy[:i], e.blockedBy[i+1:])
		} else {
			e.blockedBy = slices.Concat(e.blockedBy, []string{host})
		}
	case "ban":
		m.ban(e.testUpstream, host)
	case "outage":
		m.outage()
	}
	m.apply()
}

// outage cuts the gateway off from every exit for a while. No sticky id may move.
func (m *model) outage() {
	for _, e := range m.exits {
		m.setReachable(e.testUpstream, false)
		e.wasDown = true
	}
	for range 1 + m.rand.IntN(20) {
		require.Empty(m.t, m.request(m.protocol, neutralSite, m.randomUser()).exit)
		advance(time.Duration(m.rand.IntN(10)) * time.Second)
	}
	m.apply()
	m.checkPins()
}

func (m *model) randomUser() string {
	if id := m.rand.IntN(2 * modelIDs); id < modelIDs {
		return fmt.Sprint("session-", id)
	}
	return ""
}

func (m *model) isBanned(e *modelExit, host string) bool {
	return m.opts.Bans.For(host)(e.Status.EgressIP)
}

// serving returns the exits that may and can serve host, and the number that it blocks.
func (m *model) serving(host string) (good map[string]*modelExit, blocked int) {
	good = map[string]*modelExit{}
	for _, e := range m.exits {
		switch {
		case !e.listed, e.down, m.isBanned(e, host):
		case slices.Contains(e.blockedBy, host):
			blocked++
		default:
			good[e.Metadata.Name] = e
		}
	}
	return good, blocked
}

// send returns the exit that served a request, or nil. A request may be lost only if blocked exits can
// use up its attempts, or every good exit is still ejected.
func (m *model) send(host, user string) *modelExit {
	good, blocked := m.serving(host)
	ejected := m.ejected()
	inRotation := slices.ContainsFunc(slices.Collect(maps.Keys(good)), func(name string) bool {
		return !slices.Contains(ejected, name)
	})
	name := m.request(m.protocol, host, user).exit
	synctest.Wait()
	if name != "" || inRotation && blocked < maxAttempts {
		require.Contains(m.t, good, name, "%s for %q", host, user)
	}
	for _, e := range m.exits {
		if !e.wasDown {
			require.NotContains(m.t, m.ejected(), e.Metadata.Name, "a site ejected an exit")
		}
	}
	return good[name]
}

func (m *model) sendTraffic() {
	for range 10 {
		host, user := modelSites[m.rand.IntN(len(modelSites))], m.randomUser()
		for id, e := range m.pins {
			if user == fmt.Sprint("session-", id) && m.isBanned(e, host) {
				delete(m.pins, id)
			}
		}
		m.send(host, user)
		advance(time.Duration(m.rand.IntN(3)) * time.Second)
	}
}

// checkPins requires an id to stay with an exit that works, and to stay with the one it moved to.
func (m *model) checkPins() {
	good, _ := m.serving(neutralSite)
	for id := range modelIDs {
		got := m.send(neutralSite, fmt.Sprint("session-", id))
		if pinned := m.pins[id]; pinned != nil && good[pinned.Metadata.Name] != nil {
			require.Same(m.t, pinned, got, "id %d left %s", id, pinned.Metadata.Name)
		}
		if got != nil {
			m.pins[id] = got
		}
	}
}

// checkRotation requires the gateway, once it has had time and traffic to learn, to use exactly the
// good exits for each site, evenly and at the first attempt.
func (m *model) checkRotation() {
	advance(maxBackoff + maintenanceInterval)
	for _, host := range modelSites {
		good, _ := m.serving(host)
		if len(good) == 0 {
			continue
		}
		for range (failureThreshold + 1) * len(m.exits) {
			m.send(host, "")
		}
		before, want := m.failovers(), map[string]int{}
		for name := range good {
			want[name] = 2
		}
		require.Equal(m.t, want, m.exitsFor(m.protocol, host, 2*len(good)), host)
		require.Equal(m.t, before, m.failovers(), host)
	}
}
