package peering

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const (
	// reportAfter outlasts a rolling update's changes, which a cluster's DNS may cache for 30 seconds.
	reportAfter = 45 * time.Second
	// sharedLately is how long after its last turn under a shared limit a gateway still has something to share.
	sharedLately = 10 * time.Minute
)

// Unreachable returns the gateways with which this one should share limits, but cannot.
func (g *Group) Unreachable() (gateways []v1.Gateway) {
	if g == nil || !g.hasSomethingToShare() {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, l := range g.linksToReport() {
		gateways = append(gateways, v1.Gateway{Name: l.peer.Address, Error: l.err.Error()})
	}
	slices.SortFunc(gateways, func(a, b v1.Gateway) int { return cmp.Compare(a.Name, b.Name) })
	return gateways
}

func (g *Group) hasSomethingToShare() bool {
	return g.reserved.Within(sharedLately) || g.opts.Ledger.HasBudgets() || !g.opts.News.IsEmpty()
}

// linksToReport needs the lock.
func (g *Group) linksToReport() []*link {
	return slices.DeleteFunc(g.linksApart(), func(l *link) bool {
		return l.err == nil || time.Since(l.apartSince) < reportAfter
	})
}

// logUnreachable logs once that a gateway is unreachable, and once that it is back.
func (g *Group) logUnreachable() {
	if !g.hasSomethingToShare() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, l := range g.linksToReport() {
		if !l.logged {
			l.logged = true
			g.opts.Logger.Warn("cannot share limits with a gateway, which keeps its share of them",
				slog.String("gateway", l.peer.Address), slog.String("error", l.err.Error()))
		}
	}
	for _, l := range g.links {
		if l.logged && l.apartSince.IsZero() {
			l.logged = false
			g.opts.Logger.Info("sharing limits with a gateway again", slog.String("gateway", l.peer.Address))
		}
	}
}
