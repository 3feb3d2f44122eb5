package runsummary

import (
	"fmt"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

const (
	maxWarnedReasons = 3
	maxNamedSites    = 3
)

const (
	probablyDirect = "no request has arrived, so the command has probably connected directly" + directAdvice
	failedOrDirect = "no request has arrived, so the command has either failed before its first request, or " +
		"connected directly" + directAdvice
	directAdvice = ", past every rate and robots.txt; " + runlink.ClientsHelp + " says what each client needs, " +
		"and which hosts bypass the proxy"
)

// isEmpty reports whether it is certain that the command has not used the proxy.
func (s *Summary) isEmpty() bool {
	hasRequests := len(s.Sites) > 0 || len(s.Rejections) > 0 || s.Unsent > 0
	return !hasRequests && s.CommandExitCode != nil && !s.Incomplete
}

// warnings never returns nil, which JSON would show as null.
func (s *Summary) warnings() []string {
	warnings := []string{}
	if s.Incomplete {
		warnings = append(warnings, "the worker was down during the run, so the counts may lack some requests")
	}
	if s.CutShortBy != "" {
		warnings = append(warnings, s.cutShort())
	}

	switch {
	case s.LeftBehind != "":
		warnings = append(warnings, s.leftBehind())
	case !s.isEmpty(), len(s.Direct) > 0:
	case *s.CommandExitCode == 0:
		warnings = append(warnings, probablyDirect)
	default:
		warnings = append(warnings, failedOrDirect)
	}

	warnings = append(warnings, s.SetUpWarnings...)
	warnings = append(warnings, s.lossWarnings()...)
	warnings = append(warnings, s.slowdownWarnings()...)
	warnings = append(warnings, s.denialWarnings()...)
	rejections := slices.DeleteFunc(slices.Clone(s.Rejections), func(r Rejection) bool {
		return r.Reason == runlink.PrivateTarget // lossWarnings has named the hosts
	})
	for _, r := range rejections[:min(len(rejections), maxWarnedReasons)] {
		warnings = append(warnings, fmt.Sprintf("turned away %s: %s", explain.Plural(int(r.Count), "request"), r.Reason))
	}

	if sites := s.sitesWhere(isDistrusted); sites != "" {
		warnings = append(warnings, "the command has closed every tunnel to "+sites+" without a request; "+
			"if its client has refused the certificate, "+runlink.TrustAdvice)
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
	return site.AbandonedTunnels > 0 && site.Requests+site.FromDisk == 0 && len(site.Refusals) == 0
}

func (s *Summary) sitesWhere(matches func(runlink.Site) bool) string {
	var names []string
	hasOthers := false
	for _, site := range s.Sites {
		switch {
		case isOthers(site): // some of whose sites may match although their sum does not
			hasOthers = matches(site.Site) || len(names) > 0
		case matches(site.Site):
			names = append(names, site.Name)
		}
	}
	return someOf(names, hasOthers)
}

// someOf returns the first names, and the number of the others. isPartial means that there may be more than names.
func someOf(names []string, isPartial bool) string {
	shown := strings.Join(names[:min(len(names), maxNamedSites)], ", ")
	rest := len(names) - maxNamedSites
	switch {
	case isPartial && len(names) == 0:
		return runlink.Others
	case isPartial && rest <= 0:
		return shown + " and perhaps others"
	case isPartial:
		return fmt.Sprintf("%s and at least %d more", shown, rest)
	case rest > 0:
		return fmt.Sprintf("%s and %d more", shown, rest)
	default:
		return shown
	}
}
