package gcp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/googleapi"

	"github.com/egressfleet/egressfleet/providers"
)

// ReasonZoneDown means that Compute Engine reports the zone as not UP.
const ReasonZoneDown = "ZoneDown"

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
	return p.checkPermissions(ctx, s)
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
		"CPUS", "PREEMPTIBLE_CPUS", "INSTANCES", "IN_USE_ADDRESSES", "DISKS_TOTAL_GB")
	if p.stockouts.soldOut(zone, p.now()) {
		s.Details["stockout"] = "the zone recently ran out of capacity"
	}
	return s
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
	required := p.settings.requiredPermissions()
	granted, err := p.api.testPermissions(ctx, required)
	if err != nil {
		s.Details["permissions"] = "not tested: " + err.Error()
		return s
	}
	missing := slices.DeleteFunc(required, func(permission string) bool { return slices.Contains(granted, permission) })
	if len(missing) > 0 {
		s.Ready, s.Reason = false, providers.ReasonForbidden
		s.Message = "missing permissions on the project: " + strings.Join(missing, ", ")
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
	if _, ok := errors.AsType[*credentialError](err); ok {
		return providers.ReasonUnauthorized
	}
	_, network := errors.AsType[net.Error](err)
	if _, wrapped := errors.AsType[*url.Error](err); network || wrapped {
		return providers.ReasonUnreachable
	}
	return providers.ReasonAPIError
}
