package gcp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/googleapi"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
)

// ReasonZoneDown means that Compute Engine reports the zone as not UP.
const ReasonZoneDown = diagnosis.ReasonZoneDown

// Check tests the project and each configured zone concurrently.
func (p *Provider) Check(ctx context.Context) []providers.TargetStatus {
	out := make([]providers.TargetStatus, 1+len(p.settings.Zones))
	var wg sync.WaitGroup
	wg.Go(func() { out[0] = p.checkProject(ctx) })
	for i, zone := range p.settings.Zones {
		wg.Go(func() { out[i+1] = p.checkZone(ctx, zone) })
	}
	wg.Wait()
	p.reporter.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, "gcp "+opCheck, slog.Int("targets", len(out)))
	return out
}

func (p *Provider) checkProject(ctx context.Context) providers.TargetStatus {
	target := "projects/" + p.settings.Project
	if ctx.Err() != nil {
		return targetStatus(target, context.Cause(ctx))
	}
	if _, err := p.api.listInstances(ctx, p.filter(), 1, p.toEntry); err != nil {
		return targetStatus(target, err)
	}
	s := targetStatus(target, nil)
	if project, err := p.api.getProject(ctx); err == nil { // quota details are optional
		s.Details, s.Left = headroom(project.GetQuotas(), "CPUS_ALL_REGIONS", "FIREWALLS", "IN_USE_ADDRESSES")
	}
	s = p.checkPermissions(ctx, s)
	if warning := p.defaultRulesWarning(ctx); warning != "" {
		s.Details["firewall"] = warning
	}
	return s
}

func (p *Provider) checkZone(ctx context.Context, zone string) providers.TargetStatus {
	target := "zones/" + zone
	if ctx.Err() != nil {
		return targetStatus(target, context.Cause(ctx))
	}
	z, err := p.api.getZone(ctx, zone)
	if err != nil {
		return targetStatus(target, err)
	}
	region, err := p.api.getRegion(ctx, regionOf(zone))
	if err != nil {
		return targetStatus(target, err)
	}
	s := targetStatus(target, nil)
	if z.GetStatus() != "UP" {
		s = providers.TargetStatus{Target: target, Reason: ReasonZoneDown, Message: "the zone is " + z.GetStatus()}
	}
	s.Details, s.Left = headroom(region.GetQuotas(),
		append(diskQuotas(p.settings.DiskType), "CPUS", "PREEMPTIBLE_CPUS", "INSTANCES", "IN_USE_ADDRESSES")...)
	if p.stockouts.soldOut(zone, p.now()) {
		s.Details["stockout"] = "the zone recently ran out of capacity"
	}
	return s
}

// diskQuotas returns the regional quotas that a boot disk counts against.
// https://cloud.google.com/compute/resource-usage#disk_quota
func diskQuotas(diskType string) []string {
	switch diskType {
	case "pd-standard":
		return []string{"DISKS_TOTAL_GB"}
	case "pd-balanced", "pd-ssd":
		return []string{"SSD_TOTAL_GB"}
	case "pd-extreme":
		return []string{"SSD_TOTAL_GB", "PD_EXTREME_TOTAL_PROVISIONED_IOPS"}
	case "hyperdisk-balanced":
		return []string{"HDB_TOTAL_GB", "HDB_TOTAL_IOPS", "HDB_TOTAL_THROUGHPUT"}
	}
	return nil
}

// headroom returns the remaining amount of the named quotas, as text ("18 of 24 left") and as
// numbers.
func headroom(quotas []*computepb.Quota, metrics ...string) (details map[string]string, left map[string]float64) {
	details, left = map[string]string{}, map[string]float64{}
	for _, q := range quotas {
		if name := q.GetMetric(); slices.Contains(metrics, name) {
			left[name] = max(0, q.GetLimit()-q.GetUsage())
			details[name] = fmt.Sprintf("%g of %g left", left[name], q.GetLimit())
		}
	}
	return details, left
}

// checkPermissions marks s as Forbidden if a required permission is missing. The Resource
// Manager API may be disabled, so a failed lookup is only noted in the details.
func (p *Provider) checkPermissions(ctx context.Context, s providers.TargetStatus) providers.TargetStatus {
	byProject := map[string][]permission{}
	for _, perm := range p.settings.requiredPermissions() {
		byProject[perm.project] = append(byProject[perm.project], perm)
	}

	var problems, notes []string
	for _, project := range slices.Sorted(maps.Keys(byProject)) {
		where := "project " + project
		if project == p.settings.Project {
			where = "the project"
		}
		missing, perResource, err := p.missingPermissions(ctx, project, byProject[project])
		if err != nil {
			notes = append(notes, fmt.Sprintf("not tested on %s: %v", where, err))
		}
		if len(perResource) > 0 {
			notes = append(notes, fmt.Sprintf("missing %s on %s, unless granted on the image or subnetwork",
				strings.Join(perResource, ", "), where))
		}
		if len(missing) > 0 {
			problems = append(problems, fmt.Sprintf("missing permissions on %s: %s", where, strings.Join(missing, ", ")))
		}
	}

	if len(notes) > 0 {
		s.Details["permissions"] = strings.Join(notes, "; ")
	}
	if len(problems) > 0 {
		s.Ready = false
		s.Reason = providers.ReasonForbidden
		s.Message = strings.Join(problems, "; ")
	}
	return s
}

func targetStatus(target string, err error) providers.TargetStatus {
	s := providers.TargetStatus{Target: target, Ready: err == nil, Reason: checkReason(err), Details: map[string]string{}}
	if err != nil {
		s.Message = err.Error()
	}
	return s
}

// checkReason maps an error to a TargetStatus reason.
func checkReason(err error) string {
	if err == nil {
		return providers.ReasonReachable
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || errors.Is(err, errCallTimeout) {
		return providers.ReasonTimeout
	}
	if e, ok := errors.AsType[*googleapi.Error](err); ok {
		switch {
		case e.Code == http.StatusUnauthorized:
			return providers.ReasonUnauthorized
		case e.Code == http.StatusForbidden && classify(err, callInfo{op: opCheck}) == providers.ErrPermanent:
			return providers.ReasonForbidden
		}
		return providers.ReasonAPIError
	}
	if e, ok := errors.AsType[*credentialError](err); ok {
		return e.reason
	}
	_, network := errors.AsType[net.Error](err)
	if _, wrapped := errors.AsType[*url.Error](err); network || wrapped {
		return providers.ReasonUnreachable
	}
	return providers.ReasonAPIError
}
