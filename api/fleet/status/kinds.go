package status

import (
	"path"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Scope is what a problem affects.
type Scope int

// The scopes.
const (
	OfFleet Scope = iota
	// OfProcess is for what each worker finds out for itself, so that the API must ask every gateway.
	OfProcess
	OfSite
	OfToken
)

type kind struct {
	name        string
	scope       Scope
	isAboutFile bool
}

// kinds is in the order of the problems of one severity: causes before symptoms.
var kinds = []kind{
	{name: v1.ProblemFleetStopped, scope: OfFleet},
	{name: v1.ProblemStorage, scope: OfFleet},
	{name: v1.ProblemTooManyOpenFiles, scope: OfProcess},
	{name: v1.ProblemWorkerDown, scope: OfFleet},
	{name: v1.ProblemWorkerStarting, scope: OfFleet},
	{name: v1.ProblemTemporalDown, scope: OfProcess},
	{name: v1.ProblemKeyMissing, scope: OfProcess},
	{name: v1.ProblemGatewayDown, scope: OfFleet},
	{name: v1.ProblemBudgetSpent, scope: OfFleet},
	{name: v1.ProblemBudgetFailing, scope: OfFleet},
	{name: v1.ProblemSecondCopy, scope: OfFleet},
	{name: v1.ProblemInvalidEdit, scope: OfProcess, isAboutFile: true},
	{name: v1.ProblemListFailing, scope: OfProcess, isAboutFile: true},
	{name: v1.ProblemFirewallClosed, scope: OfFleet},
	{name: v1.ProblemWorkflowPaused, scope: OfFleet},
	{name: v1.ProblemWorkflowFailing, scope: OfFleet},
	{name: v1.ProblemProviderRemoved, scope: OfFleet},
	{name: v1.ProblemProviderFailing, scope: OfFleet},
	{name: v1.ProblemLeftInFleet, scope: OfFleet},
	{name: v1.ProblemPoolFailing, scope: OfFleet},
	{name: v1.ProblemProxyFailing, scope: OfFleet},
	{name: v1.ProblemPoolStarting, scope: OfFleet},
	{name: v1.ProblemNoExits, scope: OfFleet},
	{name: v1.ProblemExitFailing, scope: OfFleet},
	{name: v1.ProblemExitsExcluded, scope: OfSite},
	{name: v1.ProblemRequestsRejected, scope: OfFleet},
	{name: v1.ProblemLimitUnenforced, scope: OfSite},
	{name: v1.ProblemSitePaused, scope: OfSite},
	{name: v1.ProblemSiteSlowed, scope: OfSite},
	{name: v1.ProblemRobotsUnreachable, scope: OfSite},
	{name: v1.ProblemRobotsDisallowsAll, scope: OfSite},
	{name: v1.ProblemCrawlDelay, scope: OfSite},
	{name: v1.ProblemKeyDirectory, scope: OfFleet},
	{name: v1.ProblemUnsignedTraffic, scope: OfSite},
	{name: v1.ProblemExitsBanned, scope: OfSite},
	{name: v1.ProblemSiteFailing, scope: OfSite},
	{name: v1.ProblemCrawlFailing, scope: OfToken},
	{name: v1.ProblemRequestsLost, scope: OfToken},
	{name: v1.ProblemTooManySites, scope: OfFleet},
	{name: v1.ProblemPeerUnreachable, scope: OfFleet},
	{name: v1.ProblemBudgetLow, scope: OfFleet},
	{name: v1.ProblemCertificateExpiring, scope: OfProcess},
	{name: v1.ProblemUnownedInstances, scope: OfFleet},
	{name: v1.ProblemScheduleStopped, scope: OfFleet},
	{name: v1.ProblemUnappliedEdit, scope: OfProcess, isAboutFile: true},
	{name: v1.ProblemNotifyFailing, scope: OfFleet},
	{name: v1.ProblemProcessRestarted, scope: OfFleet},
}

// Kinds returns every kind of problem.
func Kinds() (names []string) {
	for _, k := range kinds {
		names = append(names, k.name)
	}
	return names
}

// kindRank puts a kind from a newer process first.
func kindRank(name string) int {
	return slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })
}

func kindOf(p v1.FleetProblem) kind {
	if rank := kindRank(p.Kind); rank >= 0 {
		return kinds[rank]
	}
	return kind{name: p.Kind, scope: OfFleet}
}

// ScopeOf goes by the subject before the kind. A budget can be a token's, and a certificate a Pool's.
func ScopeOf(p v1.FleetProblem) Scope {
	switch {
	case p.Token != "":
		return OfToken
	case p.Pool != "", p.Proxy != "":
		return OfFleet
	default:
		return kindOf(p).scope
	}
}

// IsAboutFile reports whether p begins and ends with an edit, whose author is waiting to learn what has become of it.
func IsAboutFile(p v1.FleetProblem) bool { return kindOf(p).isAboutFile && p.Key != DownloadKey }

// IsProgress reports whether p only says that the fleet does not work yet, which is no news to its owner.
func IsProgress(p v1.FleetProblem) bool { return p.Kind == v1.ProblemPoolStarting }

// DownloadKey is the key of a failing list that is no file, and so fails and recovers without an edit.
const DownloadKey = v1.ProblemListFailing + "/download"

// Key returns a v1.FleetProblem.Key. A problem needs its own if another can have the same kind and subject, or if its
// subject can change while it lasts.
func Key(kind string, details ...string) string {
	return path.Join(kind, path.Join(details...))
}

// KeyOf returns the key of p, which by default consists of its kind and its subject.
func KeyOf(p v1.FleetProblem) string {
	switch {
	case p.Key != "":
		return p.Key
	case p.Pool != "": // its members come and go
		return Key(p.Kind, p.Pool)
	case p.Token != "": // a provider may have the same name
		return Key(p.Kind, "token", p.Token)
	default:
		return Key(p.Kind, p.Proxy, p.Provider, p.Site, p.Gateway)
	}
}

// MayHide reports whether an earlier problem may be missing from a list only because the list has current:
//
//   - A Pool without a ready member is described only by its best known cause.
//   - An ejected exit is left out once its proxy, or a whole Pool, has a problem of its own.
//   - A folder whose worker has just started may still get its first Pool.
//   - An invalid file shows no other edit.
//   - Of many sites, only the worst are named.
func MayHide(current, earlier v1.FleetProblem) bool {
	isDown := current.Severity == v1.SeverityCritical || IsProgress(current)
	wasDown := earlier.Severity == v1.SeverityCritical
	outageGoesOn := isDown && wasDown && current.Pool != ""
	poolIsStillDown := outageGoesOn && current.Pool == earlier.Pool
	wasEjectedProxy := earlier.Kind == v1.ProblemExitFailing && earlier.Proxy != ""
	exitIsStillDown := wasEjectedProxy && (outageGoesOn || current.Proxy == earlier.Proxy)
	fileIsInvalid := current.Key == FileKey(fileBehind(earlier))
	fleetIsStillEmpty := IsProgress(current) && current.Pool == "" && earlier.Kind == v1.ProblemNoExits
	isAmongMoreSites := current.Key == Key(earlier.Kind, moreSites)
	return poolIsStillDown || exitIsStillDown || fleetIsStillEmpty || fileIsInvalid || isAmongMoreSites
}

// fileBehind returns the file that must be valid for p to be found, or "".
func fileBehind(p v1.FleetProblem) string {
	switch p.Kind {
	case v1.ProblemLeftInFleet:
		return "pool"
	case v1.ProblemUnappliedEdit:
		return path.Base(p.Key)
	default:
		return ""
	}
}
