package admission

import (
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

// Limits bound how many requests are let in, and how long they wait.
type Limits struct {
	MaxConnections         int
	MaxConnectionsPerToken int     // including idle keep-alive connections; 0 is unlimited
	MaxSites               int     // see pacing.Pacer.SetMaxSites; the cache of robots.txt follows it too
	SiteRate               float64 // the rate of a site whose rule has none; 0 is unlimited

	WakeTimeout time.Duration // how long a request waits for a member of a sleeping or starting Pool
	SiteWait    time.Duration // how long a request waits for its turn at a site, or for the end of a pause
}

// Settings can change while a Controller runs.
type Settings struct {
	Limits
	Sites      siterule.Rules
	SharedRate bool          // rates are for all gateways together
	TunnelWait time.Duration // replaces SiteWait inside an open tunnel
}

type limitsInForce struct {
	Settings
	replaced chan struct{} // closed when other limits are in force
	// These spare requests the search for a rule if no site has the field.
	hasDeny, hasExits bool
}

func newLimitsInForce(s Settings) *limitsInForce {
	return &limitsInForce{
		Settings: s, replaced: make(chan struct{}), hasDeny: len(s.Sites.Denied()) > 0, hasExits: s.Sites.HasExits(),
	}
}

func (c *Controller) limits() *limitsInForce { return c.current.Load() }

// Configure applies to new requests, to those that wait and to those in open tunnels. A lower limit on connections
// closes none. Calls must not overlap.
func (c *Controller) Configure(s Settings) {
	c.pacer.SetMaxSites(s.MaxSites)
	old := c.limits()
	next := newLimitsInForce(s)
	// The first call leaves no moment at which a renamed site is not paused. The second covers the pauses that have
	// begun in between.
	c.carryPauses(c.savePauses(old), next)
	c.current.Store(next)
	c.carryPauses(c.savePauses(old), next)
	c.pacer.ForgetHeldBack()
	c.enforce()
	close(old.replaced)
}

// LastFull is pacing.Pacer.LastFull.
func (c *Controller) LastFull() time.Time { return c.pacer.LastFull() }

// SavedPauses is stored, so its fields must keep their meaning.
type SavedPauses struct {
	// Scopes are the domains that were sites of their own because of a rule.
	Scopes   []string              `json:"scopes,omitempty"`
	Pauses   []pacing.SavedPause   `json:"pauses,omitempty"`
	Unpauses []pacing.SavedUnpause `json:"unpauses,omitempty"`
	// ResponseTimes is missing up to release 0.7.0.
	ResponseTimes []pacing.SavedResponseTime `json:"responseTimes,omitempty"`
}

// SavePauses returns the pauses, and the rates that have been learned from them and from response times.
func (c *Controller) SavePauses() SavedPauses {
	saved := c.savePauses(c.limits())
	saved.ResponseTimes = c.pacer.SaveResponseTimes()
	return saved
}

// RestorePauses adds pauses, which may have been saved under other rules.
func (c *Controller) RestorePauses(saved SavedPauses) {
	c.carryPauses(saved, c.limits())
	for _, responseTime := range saved.ResponseTimes {
		c.pacer.RestoreResponseTime(responseTime)
	}
}

func (c *Controller) savePauses(l *limitsInForce) SavedPauses {
	return SavedPauses{Scopes: c.ruleSites(l), Pauses: c.pacer.SavePauses(), Unpauses: c.pacer.SaveUnpauses()}
}

// carryPauses gives each pause to the sites that its hosts belong to under l.
//
// A pause is kept under the name of its site, and rules decide that name. A higher rate for api.shop.example splits
// that host from shop.example, and removing the rule joins them again. Either edit is most likely made just when the
// site has asked for a pause, and must not end it. Only a rule that turns pauses off does.
func (c *Controller) carryPauses(saved SavedPauses, l *limitsInForce) {
	newScopes := slices.DeleteFunc(c.ruleSites(l), func(scope string) bool {
		return slices.Contains(saved.Scopes, scope)
	})
	withNewScopes := func(site string) []string {
		hosts := []string{site}
		for _, scope := range newScopes {
			if strings.HasSuffix(scope, "."+site) {
				hosts = append(hosts, scope)
			}
		}
		return hosts
	}

	for _, unpause := range saved.Unpauses {
		for _, site := range withNewScopes(unpause.Site) {
			c.pacer.Unpause(site, notAfterNow(unpause.At), 0)
		}
	}

	for _, pause := range saved.Pauses {
		for _, host := range withNewScopes(pause.Site) {
			s, valid := c.parseSite(host, l)
			if !valid {
				continue
			}
			if s.Rule.Backoff == siterule.BackoffNone {
				c.pacer.ForgetPause(s.Name, pause.Exit)
				continue
			}
			carried := pause
			carried.Site = s.Name
			carried.Exit = s.pausedExit(pause.Exit)
			c.pacer.RestorePause(carried)
		}
	}
}
