package audit

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
)

// reachTimeout keeps a place that hangs from using up the time of a comparison.
const reachTimeout = 15 * time.Second

// noteOutside finds the proxies of the instances that only former settings list. A rotation moves those that the
// current settings can still read and delete, as in a region of aws or a namespace that was removed. For the others, as
// on a removed host of kvm, it would leave the instance running.
func (a *Auditor) noteOutside(ctx context.Context, db Database, l inventory.Listing, findings []finding) error {
	if !slices.ContainsFunc(findings, func(f finding) bool { return f.cause == unmanaged }) {
		return nil
	}
	proxies, err := db.List(ctx, "")
	if err != nil {
		return err
	}
	byUID := make(map[string]v1.Proxy, len(proxies))
	for _, p := range proxies {
		byUID[p.Metadata.UID] = p
	}

	reached := map[[2]string]bool{} // by provider and place, so that a large fleet costs few requests
	for n, f := range findings {
		p := byUID[f.UID]
		isUsed := f.cause == unmanaged && !f.Leftover && p.Status.ProviderID == f.ID
		if !isUsed {
			continue
		}
		place := [2]string{p.Spec.Provider, path.Dir(f.ID)}
		if _, isAsked := reached[place]; !isAsked {
			reached[place] = a.reaches(ctx, l, p)
		}
		findings[n].proxy = p.Metadata
		findings[n].cause = stranded
		if reached[place] {
			findings[n].cause = outside
		}
	}
	return nil
}

// reaches reports whether the current settings of p's provider can read its instance.
func (a *Auditor) reaches(ctx context.Context, l inventory.Listing, p v1.Proxy) bool {
	current := l.Current()
	n := slices.IndexFunc(current, func(b inventory.Backend) bool { return b.Name == p.Spec.Provider })
	if n < 0 || len(current[n].Entries) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(providers.WithLogger(ctx, slog.New(slog.DiscardHandler)), reachTimeout)
	defer cancel()
	provider, release, err := a.Types.Build(ctx, current[n].Entries[0], a.Installation)
	if err != nil {
		return false
	}
	defer release()
	found, err := provider.Get(ctx, p.Status.ProviderID)
	return err == nil && found.UID == p.Metadata.UID
}

// maxMoveCommands keeps the advice short in a fleet of many Pools. It names the next ones when these have moved.
const maxMoveCommands = 3

// moveAdvice says how to replace the instances that are outside.
func moveAdvice(findings []finding) string {
	commands := map[string]bool{}
	for _, f := range findings {
		step := "replace " + f.proxy.Name
		if f.proxy.Pool != "" {
			step = "rotate " + f.proxy.Pool
		}
		commands[fmt.Sprintf(`"egressfleet %s%s"`, step, explain.NamespaceFlag(f.proxy))] = true
	}
	sorted := slices.Sorted(maps.Keys(commands))
	text := strings.Join(sorted[:min(len(sorted), maxMoveCommands)], " and ")
	if len(sorted) > maxMoveCommands {
		text += ", and likewise for the others"
	}
	return fmt.Sprintf(`Move them with %s, unless a placement still names the old place.
  They count toward maxInstances. If that leaves a Pool no room for a new member, first raise it, or set the
  Pool's spec.rollout to {maxSurge: 0, maxUnavailable: 1}.`, text)
}
