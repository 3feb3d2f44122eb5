//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// adopt recovers all proxies with `egressfleet adopt` and counts those that are unchanged. It then
// reapplies every spec, because marks hold only part of it. That must replace no instance.
func (s *suite) adopt(ctx context.Context, before []v1.Proxy) error {
	planned, err := s.starterAdopt(ctx)
	if err != nil {
		return err
	}
	listed, err := s.listProxies(ctx, 0)
	if err != nil {
		return err
	}
	if len(listed) > 0 {
		return fmt.Errorf("%d proxies exist before adoption", len(listed))
	}
	done, err := s.starterAdopt(ctx, "--yes")
	if err != nil {
		return err
	}
	s.logf("egressfleet adopt found %d adoptable instances and adopted %d", planned.Adoptable, done.Adopted)
	if err := s.settle(ctx, "after the adoption"); err != nil {
		return err
	}
	after, err := s.listProxies(ctx, 0)
	if err != nil {
		return err
	}
	s.Adopted = min(countUnchanged(before, after), done.Adopted)
	if err := s.forAllClients(ctx, (*proxyClient).reapply); err != nil {
		return err
	}
	return s.settle(ctx, "after all specs were applied again")
}

// adoptionCounts is part of the JSON output of `egressfleet adopt`.
type adoptionCounts struct{ Adoptable, Adopted int }

func (s *suite) starterAdopt(ctx context.Context, args ...string) (sum adoptionCounts, err error) {
	args = append([]string{"adopt", "-o", "json"}, args...)
	cmd := exec.CommandContext(ctx, s.binPath("egressfleet"), args...) //nolint:gosec // trusted path
	cmd.Env = append(os.Environ(), fmt.Sprintf("TEMPORAL_ADDRESS=%s:%d", frontends, frontendPort),
		"TEMPORAL_NAMESPACE="+temporalNamespace)
	var output bytes.Buffer
	cmd.Stderr = &output
	text, err := cmd.Output()
	if err != nil {
		return sum, fmt.Errorf("egressfleet adopt: %w\n%.2000s%s", err, text, &output)
	}
	var r struct{ Providers []adoptionCounts }
	if err := json.Unmarshal(text, &r); err != nil {
		return sum, fmt.Errorf("egressfleet adopt: %w in %.300s", err, text)
	}
	for _, p := range r.Providers {
		sum.Adoptable += p.Adoptable
		sum.Adopted += p.Adopted
	}
	return sum, nil
}

// countUnchanged counts the proxies that kept their UID and instance.
func countUnchanged(before, after []v1.Proxy) (n int) {
	previous := map[string]v1.Proxy{}
	for _, p := range before {
		previous[p.Metadata.Name] = p
	}
	for _, p := range after {
		old, found := previous[p.Metadata.Name]
		if found && old.Metadata.UID == p.Metadata.UID && old.Status.ProviderID == p.Status.ProviderID {
			n++
		}
	}
	return n
}
