package dev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/apply"
)

// samplesFile is the source path of the embedded samples, for messages.
const samplesFile = "docs/samples/proxies.yaml"

// checkSamplePorts reports every sample port that a wildcard listener occupies, because the
// sample could not bind it on any address.
func checkSamplePorts(ctx context.Context, file string, proxies []v1.Proxy) error {
	var errs []error
	for _, p := range proxies {
		addr := net.JoinHostPort(unusedLoopback, strconv.Itoa(p.Spec.Port))
		l, err := (&net.ListenConfig{}).Listen(ctx, "tcp4", addr)
		if err == nil {
			_ = l.Close()
		}
		if errors.Is(err, syscall.EADDRINUSE) {
			errs = append(errs, fmt.Errorf(
				"port %d for the proxy %s (spec.port in %s) is in use on every address: free it (%w)",
				p.Spec.Port, p.Metadata.Name, file, err))
		}
	}
	return errors.Join(errs...)
}

// unusedLoopback is an address that no instance uses, so only a wildcard listener conflicts with
// it. On systems without this address, wildcard listeners do not block instances.
const unusedLoopback = "127.255.255.254"

// applySamples applies the samples, except those that the user has deleted. Samples left by an
// earlier run keep their instances.
func (r *runner) applySamples(ctx context.Context) error {
	entries, err := r.settings.samples()
	if err != nil {
		return err
	}
	opts := apply.Options{State: r.state, Edits: apply.UndoEdits, Logf: r.logf}
	return r.temporal.WithFleet(ctx, func(client *fleet.Client) (err error) {
		r.applied, err = apply.Manifest(ctx, client, entries, opts)
		if err != nil {
			return err
		}
		proxies, _ := manifest.Split(r.applied)
		for _, p := range proxies {
			if err := retrySample(ctx, client, p.Metadata); err != nil {
				return fmt.Errorf("%s/%s: %w", p.Metadata.Namespace, p.Metadata.Name, err)
			}
		}
		return nil
	})
}

// retrySample skips the backoff of a proxy that failed in an earlier run, because the cause may
// have been fixed since.
func retrySample(ctx context.Context, client *fleet.Client, m v1.Metadata) error {
	p, err := client.Get(ctx, m.Namespace, m.Name)
	if err == nil && p.Status.Phase != v1.PhaseRunning && !p.Status.NextAttemptAt.IsZero() {
		_, err = client.Retry(ctx, m.Namespace, m.Name, "egressfleet dev", fleet.Request{})
	}
	return err
}

func (r *runner) waitSamples(ctx context.Context) error {
	readiness := apply.Readiness{
		Read: func(ctx context.Context, e manifest.Entry) (manifest.Entry, error) {
			return apply.Read(ctx, r.temporal, e)
		},
		CheckExits: r.processes.CheckExits,
		Logf:       func(format string, args ...any) { r.logf("  "+format, args...) },
		IsDemo:     true,
	}
	return readiness.Await(ctx, r.applied)
}
