package v1

import "time"

// FleetStatus answers whether the fleet is working. It covers what the token may see.
type FleetStatus struct {
	At       time.Time     `json:"at"`
	ProxyURL string        `json:"proxyURL,omitempty"` // without a login; empty if it is not known
	Pools    []PoolSummary `json:"pools"`
	// Proxies counts those that are not being deleted, including the members of Pools.
	Proxies      int `json:"proxies"`
	ReadyProxies int `json:"readyProxies"`
	// Stale is true if the Pools and proxies are out of date or unknown. A problem then says why.
	Stale bool `json:"stale"`
	// Traffic is the total of the gateways that answered, and nil if none did.
	Traffic  *Traffic  `json:"traffic,omitempty"`
	Gateways []Gateway `json:"gateways,omitempty"`
	// MonthlyCost is an estimate for the instances in words, such as "35.64 USD a month for 3 instances".
	MonthlyCost string `json:"monthlyCost,omitempty"`
	// CostBound is the most that a month can cost under the ceilings and the budgets, or why there is no bound, in words.
	// It is empty if nothing is billed, or the token may not see every provider.
	CostBound string `json:"costBound,omitempty"`
	// Budgets and Limits are as in Statistics.
	Budgets []Budget   `json:"budgets,omitempty"`
	Limits  SiteLimits `json:"limits,omitzero"`
	// Unchecked says in words what the health checks cannot show, as without a target, and how to change that.
	Unchecked string `json:"unchecked,omitempty"`
	// Runs has the calls of "egressfleet run" whose commands are running, oldest first.
	Runs []Run `json:"runs,omitempty"`
	// Problems come worst first. All is well if there is none, and no run has a Shortfall.
	Problems []FleetProblem `json:"problems"`
}

// Run is what the command of an "egressfleet run" has got so far.
type Run struct {
	// Program lacks the arguments, which may be secret. It is empty if even the first word may be.
	Program   string    `json:"program,omitempty"`
	StartedAt time.Time `json:"startedAt"`
	// ServedPages and MissingPages leave out the requests that are under way. A retry can still get a missing page.
	ServedPages  int64 `json:"servedPages"`
	MissingPages int64 `json:"missingPages"`
	// Shortfall says why the run would exit with 123 if its command ended now, as in "no site has served a page". It is
	// empty if the run would exit with 0.
	Shortfall string `json:"shortfall,omitempty"`
}

// IsAwaitingFirstPage reports whether r has only the Shortfall with which every run begins.
func (r Run) IsAwaitingFirstPage() bool {
	return r.Shortfall != "" && r.ServedPages == 0 && r.MissingPages == 0
}

// FallsShort reports whether r has a Shortfall that deserves a warning.
func (r Run) FallsShort() bool { return r.Shortfall != "" && !r.IsAwaitingFirstPage() }

// PoolSummary is a Pool in a FleetStatus.
type PoolSummary struct {
	Namespace       string    `json:"namespace"`
	Name            string    `json:"name"`
	Phase           PoolPhase `json:"phase"`
	ReadyReplicas   int       `json:"readyReplicas"`
	DesiredReplicas int       `json:"desiredReplicas"`
}

// FleetProblem is something that is wrong, with its cause and what to do about it.
type FleetProblem struct {
	Severity Severity `json:"severity"`
	// Kind is one CamelCase word, such as "SitePaused". More may be added.
	Kind string `json:"kind"`
	// Key stays the same while the problem lasts, whatever becomes of its texts. It is empty up to release 0.5.0.
	Key     string `json:"key,omitempty"`
	Summary string `json:"summary"` // what is wrong, in one sentence without a full stop
	Cause   string `json:"cause"`
	// Next is the step that fixes it. A command in it is in double quotes.
	Next  string    `json:"next"`
	Since time.Time `json:"since,omitzero"` // if it is known

	// The subject, if there is one. Pool and Proxy are namespace/name.
	Pool     string `json:"pool,omitempty"`
	Proxy    string `json:"proxy,omitempty"`
	Provider string `json:"provider,omitempty"`
	Site     string `json:"site,omitempty"`
	Token    string `json:"token,omitempty"`   // its name
	Gateway  string `json:"gateway,omitempty"` // the Name of a Gateway
}

// Severity says how urgent a FleetProblem is.
type Severity string

// The severities, worst first.
const (
	SeverityCritical Severity = "critical" // requests fail or wait, or the fleet cannot be repaired
	SeverityWarning  Severity = "warning"  // the crawl goes on
)

// The kinds of FleetProblem.
const (
	ProblemFleetStopped        = "FleetStopped" // the folder's "egressfleet up" is not running
	ProblemStorage             = "Storage"      // the disk is full, or the database is gone
	ProblemTooManyOpenFiles    = "TooManyOpenFiles"
	ProblemWorkerDown          = "WorkerDown"
	ProblemWorkerStarting      = "WorkerStarting"
	ProblemTemporalDown        = "TemporalDown"
	ProblemGatewayDown         = "GatewayDown"
	ProblemInvalidEdit         = "InvalidEdit" // a file cannot be loaded, so its previous content stays in force
	ProblemListFailing         = "ListFailing" // the list of upstreams cannot be loaded
	ProblemFirewallClosed      = "FirewallClosed"
	ProblemProviderFailing     = "ProviderFailing"
	ProblemPoolStarting        = "PoolStarting"
	ProblemPoolFailing         = "PoolFailing"
	ProblemProxyFailing        = "ProxyFailing"
	ProblemExitFailing         = "ExitFailing" // a gateway cannot use an exit that no probe has found fault with
	ProblemNoExits             = "NoExits"
	ProblemSitePaused          = "SitePaused"
	ProblemSiteSlowed          = "SiteSlowed"
	ProblemSiteFailing         = "SiteFailing"
	ProblemExitsBanned         = "ExitsBanned"
	ProblemCertificateExpiring = "CertificateExpiring"
	ProblemUnownedInstances    = "UnownedInstances"
	ProblemScheduleStopped     = "ScheduleStopped"
	ProblemWorkflowFailing     = "WorkflowFailing"
	ProblemKeyMissing          = "KeyMissing"
	ProblemWorkflowPaused      = "WorkflowPaused" // or one of its activities
	ProblemUnappliedEdit       = "UnappliedEdit"
	ProblemProcessRestarted    = "ProcessRestarted"
	ProblemBudgetLow           = "BudgetLow"
	ProblemBudgetSpent         = "BudgetSpent"
	ProblemBudgetFailing       = "BudgetFailing" // a budget has an Error, or its usage is unknown
	ProblemRobotsUnreachable   = "RobotsUnreachable"
	ProblemRobotsDisallowsAll  = "RobotsDisallowsAll"
	ProblemCrawlDelay          = "CrawlDelay"    // requests time out while they wait for a site's Crawl-delay
	ProblemExitsExcluded       = "ExitsExcluded" // the exits of a site's rule leave no exit
	ProblemPeerUnreachable     = "PeerUnreachable"
	ProblemKeyDirectory        = "KeyDirectory" // the published keys of signed requests are wrong, or expire soon
	ProblemUnsignedTraffic     = "UnsignedTraffic"
	ProblemTooManySites        = "TooManySites"     // a crawl has outgrown gateway.maxSites
	ProblemLimitUnenforced     = "LimitUnenforced"  // traffic passes in tunnels that hide it from a site's limit
	ProblemRequestsRejected    = "RequestsRejected" // the gateway keeps turning a client away
	ProblemCrawlFailing        = "CrawlFailing"     // most requests of a token fail, but no site stands out
	ProblemRequestsLost        = "RequestsLost"     // in the gateway's queue, or for want of an exit

	ProblemProviderRemoved = "ProviderRemoved" // proxies run on a provider that the providers file no longer has
	ProblemLeftInFleet     = "LeftInFleet"     // a Pool or a proxy still runs after it was removed from pool.yaml
	ProblemSecondCopy      = "SecondCopy"      // another copy of the fleet folder seems to be running
	ProblemNotifyFailing   = "NotifyFailing"
)
