package discoveryapi

import (
	"cmp"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

var staticID = regexp.MustCompile(`^static-[0-9a-f]{1,64}$`)

// reportedExit is what a report is about. Its Name is empty if no proxy is to blame.
type reportedExit struct {
	feedbackmsg.Report
	gone    bool // the instance no longer exists
	unknown bool // a session that this process has not pinned
}

func (x reportedExit) is(e v1.Endpoint) bool {
	if x.Name == "" {
		return egressIP(e) == x.EgressIP
	}
	return e.Namespace == x.Namespace && e.Name == x.Name
}

// exitResolver finds the exit of one report, among those that the token may see.
type exitResolver struct {
	handler *Handler
	grant   *access.Grant
	state   fleetview.State
	report  v1.Report
	now     time.Time
}

func (r exitResolver) resolve() (reportedExit, error) {
	if ip := r.report.EgressIP; ip != "" && !parseIP(ip).IsValid() {
		return reportedExit{}, &v1.FieldError{Field: "egressIP", Value: ip, Problem: "is not an IP address"}
	}
	if r.report.Proxy == "" {
		return r.bySession()
	}
	name, ip := parseExit(r.report.Proxy)
	if parseIP(name).IsValid() {
		ip = name
	}
	if exit, ok := r.find(name, ip); ok {
		return exit, nil
	}
	if staticID.MatchString(name) && r.handler.List == nil && r.grant.Enters("") {
		return reportedExit{}, problem.NotFound.ForField("proxy", name,
			"cannot be checked against the token's labels, because this process has no proxy list; "+
				"send the report to the gateway's port")
	}
	if view := r.handler.View; view != nil && !view.Loaded() {
		return reportedExit{}, problem.DiscoveryUnknown.New("the proxy list has not loaded yet")
	}
	return reportedExit{}, problem.NotFound.ForField("proxy", lookupKey(name),
		"is not a known proxy; give its URL, host:port, namespace/name or exit IP, or a Proxy-Status with a next-hop")
}

// find prefers the named exit, and falls back to the proxies that now have the exit IP, if given.
// A report that names one proxy never counts against another; it only bans their IP.
func (r exitResolver) find(name, ip string) (reportedExit, bool) {
	if staticID.MatchString(name) {
		return reportedExit{Report: feedback.StaticReport(name, r.report.Domain, r.report.Kind, r.now)},
			r.seesStatic(name)
	}
	exit, ok := r.byName(name, cmp.Or(r.report.EgressIP, ip))
	if parseIP(ip).IsValid() && (!ok || exit.gone) {
		if other, found := r.byIP(parseIP(ip)); found {
			if name != "" && !parseIP(name).IsValid() {
				return r.banOnly(other.Namespace, other.EgressIP), true
			}
			return other, true
		}
	}
	return exit, ok
}

// byName marks the exit as gone if ip is set and is not the proxy's egress IP.
func (r exitResolver) byName(name, ip string) (reportedExit, bool) {
	p := r.lookup(name)
	if p == nil || !r.sees(p) {
		return reportedExit{}, false
	}
	exit := r.exitOf(p)
	addressChanged := ip != "" && parseIP(ip) != parseIP(exit.EgressIP)
	exit.gone = !inUse(p) || addressChanged
	return exit, true
}

func (r exitResolver) byIP(ip netip.Addr) (exit reportedExit, found bool) {
	for _, p := range r.state.Proxies {
		if !inUse(p) || parseIP(cmp.Or(p.Status.EgressIP, p.Status.IP)) != ip || !r.sees(p) {
			continue
		}
		if found { // several proxies share the address
			return r.banOnly(exit.Namespace, exit.EgressIP), true
		}
		exit, found = r.exitOf(p), true
	}
	return exit, found
}

func (r exitResolver) bySession() (reportedExit, error) {
	if !r.grant.May(access.ScopeGateway) {
		return reportedExit{}, &v1.FieldError{
			Field: "proxy", Problem: "is empty: name the proxy, or report the sticky id with the gateway token that used it",
		}
	}
	name, ip, pinned := "", "", false
	if r.handler.Sessions != nil {
		name, ip, pinned = r.handler.Sessions(r.grant, r.report.Sticky)
	}
	seen := cmp.Or(r.report.EgressIP, ip)
	if ip != "" && parseIP(ip) != parseIP(seen) { // the report is not about the pinned exit
		name = ""
	}
	exit, ok := r.find(name, seen)
	switch {
	case ok && !exit.gone:
		return exit, nil
	case !pinned:
		// Do not forward a report with an unknown egress IP: the session may have left that exit.
		return reportedExit{unknown: true, gone: seen != ""}, nil
	case parseIP(ip).IsValid() && parseIP(ip) == parseIP(seen):
		return r.formerExit(name, ip), nil
	default:
		return reportedExit{gone: true}, nil
	}
}

// formerExit bans the address of a pinned instance that no longer exists, because a provider may
// reuse it. Unlike a client's address, it is known to have been this token's exit.
func (r exitResolver) formerExit(name, ip string) reportedExit {
	namespace, _, _ := strings.Cut(name, "/")
	p, exit := r.lookup(name), r.banOnly(namespace, ip)
	hidden := p != nil && !r.sees(p)
	exit.gone = !r.grant.Enters(namespace) || hidden
	return exit
}

func (r exitResolver) exitOf(p *v1.Proxy) reportedExit {
	report := feedback.ReportOf(*p, r.report.Domain, r.report.Kind, r.now)
	if p.Status.Draining() { // too late to hold or replace it
		return r.banOnly(report.Namespace, report.EgressIP)
	}
	return reportedExit{Report: report}
}

func (r exitResolver) banOnly(namespace, ip string) reportedExit {
	return reportedExit{Report: feedbackmsg.Report{
		Namespace: namespace, EgressIP: ip, Domain: r.report.Domain, Kind: r.report.Kind, At: r.now,
	}}
}

func (r exitResolver) lookup(name string) *v1.Proxy {
	if len(r.state.Proxies) == 0 { // the stand-in for a missing view has no index
		return nil
	}
	return r.state.Lookup(lookupKey(name))
}

func (r exitResolver) sees(p *v1.Proxy) bool {
	return r.grant.Sees(p.Metadata.Namespace, p.Metadata.Labels)
}

// seesStatic needs the list to check labels. Without it, only an unrestricted token passes.
func (r exitResolver) seesStatic(id string) bool {
	if r.handler.List == nil {
		return !r.grant.Restricted()
	}
	return slices.ContainsFunc(r.handler.List.Entries(), func(e proxylist.Entry) bool {
		return e.ID == id && r.handler.List.Allows(r.grant, e.Labels)
	})
}

// inUse reports whether clients may still have connections through p, even if it is held.
func inUse(p *v1.Proxy) bool {
	draining := p.Status.Draining() && p.Status.IP != ""
	return p.Status.Serving() || draining
}

// lookupKey reduces a URL to host:port. It drops credentials, because errors quote the result.
func lookupKey(ref string) string {
	if _, authority, isURL := strings.Cut(ref, "://"); isURL {
		if u, err := url.Parse(ref); err == nil {
			return u.Host
		}
		ref = authority
	}
	return ref[strings.LastIndexByte(ref, '@')+1:]
}

// parseIP returns the zero Addr if text is not an IP address.
func parseIP(text string) netip.Addr {
	addr, _ := netip.ParseAddr(text)
	return addr.Unmap()
}
