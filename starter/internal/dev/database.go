package dev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/fleet"
	"github.com/egressfleet/egressfleet/starter/internal/env"
)

// devDatabase tells which proxies a dev directory has. Every dev directory has the same
// installation name, so only its database can tell its instances from another's.
type devDatabase interface {
	List(ctx context.Context, namespace string) ([]v1.Proxy, error)
	Owner(ctx context.Context, owner, uid string) (fleet.OwnerState, error)
}

// withDatabase calls use while a Temporal server runs on the directory's database. No
// worker runs, so no deleted instance is created again.
func withDatabase(ctx context.Context, s Settings, home *devHome, use func(devDatabase) error) error {
	if info, err := os.Stat(home.path(databaseFile)); err != nil || info.Size() == 0 {
		return use(noDatabase{})
	}
	keys, err := env.Keys(os.Getenv)
	if err = errors.Join(err, s.checkBinaries(), pickFreePorts(ctx, &s.temporal, &s.ui)); err != nil {
		return err
	}
	alive, died := context.WithCancelCause(ctx)
	defer died(nil)
	r := &devRun{settings: s, home: home, keys: keys, died: died}
	err = r.startServer(alive)
	if r.server != nil {
		defer r.server.stop(ctx, serverGrace)
	}
	if err != nil {
		return err
	}
	c, err := r.dialServer(alive)
	if err != nil {
		return err
	}
	defer c.Close()
	return use(fleet.New(c, devInstallation, fleet.WithDataConverter(keys.DataConverter())))
}

// pickFreePorts avoids the configured ports, on which another directory's server may run.
func pickFreePorts(ctx context.Context, ports ...*devPort) error {
	for _, p := range ports {
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(env.Loopback, "0"))
		if err != nil {
			return err
		}
		defer func() { _ = l.Close() }() // held until all are picked, so that they differ
		p.port = int(netip.MustParseAddrPort(l.Addr().String()).Port())
	}
	return nil
}

// noDatabase stands in for a database that was never created or has been removed.
type noDatabase struct{}

func (noDatabase) List(context.Context, string) ([]v1.Proxy, error) { return nil, nil }

func (noDatabase) Owner(_ context.Context, owner, _ string) (fleet.OwnerState, error) {
	return fleet.OwnerState{}, fmt.Errorf("cannot tell whether %s belongs to this directory without its %s",
		owner, databaseFile)
}
