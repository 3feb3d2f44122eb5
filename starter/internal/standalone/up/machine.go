package up

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/internal/base/localhost"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/traits"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// checkMachine names the faults of this machine that would otherwise show only once instances are billed, and then look
// like those of a budget or a site.
//
// Another user's files only get a warning if "up" continues a fleet, whose instances would be billed but useless if it
// did not start.
func checkMachine(ctx context.Context, cfg settings.Folder, by owner, out io.Writer) error {
	if localhost.LacksAuthorities(nil) {
		_, _ = fmt.Fprintf(out, "warning: %v\n", localhost.ErrNoAuthorities)
	}

	if err := checkDirectConnection(ctx, cfg); err != nil {
		_, _ = fmt.Fprintf(out, "warning: %v\n", err)
	}

	denied := cfg.CheckAccess()
	if denied == nil {
		return nil
	}
	state := statedir.At(folder.StateDir)
	_, unreadable := os.Stat(state.Path(statedir.DatabaseFile))
	if by == ownedByRuns || unreadable != nil || !state.HasFleet() {
		return denied
	}
	_, _ = fmt.Fprintf(out, "warning: %v\n", denied)
	return nil
}

// checkDirectConnection tries the health target if this machine has a proxy for it. The calls to a cloud use that
// proxy, so nothing else would fail before the instances are created.
//
// Its error must not end the start. The target alone may be down, and a laptop's network may not be up yet.
func checkDirectConnection(ctx context.Context, cfg settings.Folder) error {
	target, _ := probe.ParseTarget(cfg.Health.Target) // the worker reports a fault
	if target.IsZero() || !localhost.HasProxyFor(target.Address()) {
		return nil
	}
	entries, _ := registry.LoadFile(cfg.ProvidersFile) // likewise
	isRemote := func(e registry.Entry) bool { return !traits.Of(e.Type).OnThisMachine }
	if usesTarget := cfg.Gateway.HasList() || slices.ContainsFunc(entries, isRemote); !usesTarget {
		return nil
	}
	if err := new(probe.Prober).Connect(ctx, target.Address()); err != nil && ctx.Err() == nil {
		return fmt.Errorf("cannot connect to %s (%w); %w", target.Address(), err, localhost.ErrNeedsDirect)
	}
	return nil
}
