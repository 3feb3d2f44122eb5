package runsummary

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/internal/status"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

const (
	maxWarnedReasons = 3
	maxNamedSites    = 3
)

const (
	wentDirect     = "no request has arrived, so the command has probably connected directly" + directAdvice
	failedOrDirect = "no request has arrived, so the command has either failed before its first request, or " +
		"connected directly" + directAdvice
	directAdvice = `, past every rate and robots.txt; "egressfleet run --help" lists the clients that need a setting, ` +
		"and the hosts that bypass the proxy"
)

// warnings never returns nil, which JSON would show as null.
func (s *Summary) warnings() []string {
	warnings := []string{}
	if s.Incomplete {
		warnings = append(warnings, "the worker has died during the run, so the counts may lack its last requests")
	}
	nothingArrived := len(s.Sites) == 0 && len(s.Rejections) == 0
	if nothingArrived && s.CommandExitCode != nil && !s.Incomplete {
		if *s.CommandExitCode == 0 {
			warnings = append(warnings, wentDirect)
		} else {
			warnings = append(warnings, failedOrDirect)
		}
	}
	for _, r := range s.Rejections[:min(len(s.Rejections), maxWarnedReasons)] {
		warnings = append(warnings, fmt.Sprintf("turned away %s: %s", explain.Plural(int(r.Count), "request"), r.Reason))
	}
	if sites := s.sitesWhere(isDistrusted); sites != "" {
		warnings = append(warnings, "the command has closed every tunnel to "+sites+" without a request; "+
			"if it does not trust the run's CA, point it at $EGRESSFLEET_CA, or use --no-intercept")
	}
	if limits := s.Total.Unenforced; len(limits) > 0 {
		sites := s.sitesWhere(func(site runlink.Site) bool { return len(site.Unenforced) > 0 })
		warnings = append(warnings, fmt.Sprintf("tunnels have hidden requests to %s from %s; %s",
			sites, traffictext.LimitNames(limits), status.TunnelAdvice().ForRun))
	}
	for _, reason := range s.Total.Unsigned {
		sites := s.sitesWhere(func(site runlink.Site) bool { return slices.Contains(site.Unsigned, reason) })
		where := map[v1.UnsignedReason]string{v1.UnsignedTunnel: " in tunnels", v1.UnsignedPlainHTTP: " over plain HTTP"}
		warnings = append(warnings, fmt.Sprintf("requests to %s have gone unsigned%s; %s",
			sites, where[reason], status.UnsignedAdvice(reason).ForRun))
	}
	return warnings
}

func isDistrusted(site runlink.Site) bool {
	return site.AbandonedTunnels > 0 && site.Requests == 0 && len(site.Refusals) == 0
}

func (s *Summary) sitesWhere(matches func(runlink.Site) bool) string {
	var names []string
	for _, site := range s.Sites {
		if matches(site.Site) {
			names = append(names, site.Name)
		}
	}
	if len(names) <= maxNamedSites {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNamedSites], ", "), len(names)-maxNamedSites)
}
