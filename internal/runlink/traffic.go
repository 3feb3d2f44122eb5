package runlink

import (
	"cmp"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// A broad crawl can visit millions of sites, and a reason can name one. Those beyond these bounds are counted together,
// under Others.
const (
	maxSites   = 10_000
	maxExits   = 10_000
	maxReasons = 100
)

// Others is the key of the sites, the exits or the reasons that a Traffic has no room for.
const Others = "(others)"

// Traffic is what a run has sent through the gateway. Unlike the gateway's statistics, it forgets nothing. The zero
// Traffic is empty.
type Traffic struct {
	Sites map[string]*Site `json:"sites,omitempty"`
	// Requests is in the order in which they have ended. Add leaves it out, because it grows with each request.
	// Under another key, a run of an earlier release that outlasts an upgrade would miss its losses, and exit with 0.
	Requests []Request `json:"pages,omitempty"`
	// Rejections counts by reason the requests that were turned away without counting for a site.
	Rejections map[string]int64 `json:"rejections,omitempty"`
	// ProviderBytes has the bytes of both directions by provider, and those of list entries under "".
	ProviderBytes map[string]int64 `json:"providerBytes,omitempty"`
	// Exits is by the address that sites see, or by the ID of a list entry.
	Exits map[string]*Exit `json:"exits,omitempty"`
	// Slowdowns has the slowest pace of each site with a lasting slowdown, also if the run has not requested it.
	Slowdowns map[string]*v1.Slowdown `json:"slowdowns,omitempty"`
	// Denials is by site.
	Denials map[string]Denials `json:"denials,omitempty"`
	// Workers is the most requests, other than for assets, that the run has had waiting for a turn or a response at once.
	// It is 0 if that is unknown, and is no reason to send a Traffic that is otherwise empty.
	Workers int `json:"workers,omitempty"`
}

// Exit is the traffic through one exit. It is part of the file of "egressfleet run --summary".
type Exit struct {
	Provider string `json:"provider,omitempty"` // empty for a list entry
	Requests int64  `json:"requests"`
	Failures int64  `json:"failures"`
	// ReadyAtStart is set for an exit of the fleet that the command could use from its start.
	ReadyAtStart bool `json:"readyAtStart,omitempty"`
}

// Site is the traffic to one site. The fields that it shares with v1.Traffic mean the same. It is part of the file of
// "egressfleet run --summary".
type Site struct {
	Requests      int64             `json:"requests"`
	Failures      map[string]int64  `json:"failures"`
	Statuses      map[int]int64     `json:"statuses"`
	Refusals      map[v1.Rule]int64 `json:"refusals"`
	SentBytes     int64             `json:"sentBytes"`
	ReceivedBytes int64             `json:"receivedBytes"`

	// FromDisk counts the answers of earlier runs that --resume has given. They are in none of the other counts.
	FromDisk int64 `json:"fromDisk,omitempty"`
	// PausingErrors has, by status, the failures with the cause "rateLimited" that were server errors without a
	// Retry-After. Only the site's rule has made them a reason to pause.
	PausingErrors map[int]int64 `json:"pausingErrors,omitempty"`
	// LatestError says why a request has failed. A client's report and the cause "canceled" leave it as it is.
	LatestError string `json:"latestError,omitempty"`
	// AbandonedTunnels counts the intercepted tunnels that their client has closed without a request.
	AbandonedTunnels int64 `json:"abandonedTunnels,omitempty"`
	// Hidden is set if some of the traffic was in tunnels, where it may have failed unseen.
	Hidden bool `json:"hidden,omitempty"`
	// HeldByBuiltInRate is set if a request has waited under the built-in rate.
	HeldByBuiltInRate bool `json:"heldByBuiltInRate,omitempty"`
	// Uncounted is set if a tunnel may have carried HTTP/2, and so more than Requests.
	Uncounted  bool                `json:"uncounted,omitempty"`
	Unenforced []v1.Limit          `json:"unenforced,omitempty"`
	Unsigned   []v1.UnsignedReason `json:"unsigned,omitempty"`
}

// NewSite returns a Site without traffic.
func NewSite() *Site {
	return &Site{Failures: map[string]int64{}, Statuses: map[int]int64{}, Refusals: map[v1.Rule]int64{}}
}

// IsEmpty reports whether there is nothing to tell the run.
func (t *Traffic) IsEmpty() bool {
	return len(t.Sites) == 0 && len(t.Requests) == 0 && len(t.Rejections) == 0 && len(t.Exits) == 0 &&
		len(t.Slowdowns) == 0 && len(t.Denials) == 0
}

// ShowsWorkingExit reports whether an exit has passed on a site's answer, or has found a host to be down.
func (t *Traffic) ShowsWorkingExit() bool {
	for _, site := range t.Sites {
		if len(site.Statuses) > 0 || site.ReceivedBytes > 0 {
			return true
		}
	}
	return slices.ContainsFunc(t.Requests, func(r Request) bool { return r.Miss == MissedUnreachable })
}

// Site returns the entry in which to count the traffic to a site.
func (t *Traffic) Site(name string) *Site {
	if t.Sites == nil {
		t.Sites = map[string]*Site{}
	}
	name = keyWithin(t.Sites, name, maxSites)
	if t.Sites[name] == nil {
		t.Sites[strings.Clone(name)] = NewSite() // name may be part of a request's buffer
	}
	return t.Sites[name]
}

// AddExit adds traffic through an exit.
func (t *Traffic) AddExit(name string, more Exit) {
	if t.Exits == nil {
		t.Exits = map[string]*Exit{}
	}
	name = keyWithin(t.Exits, name, maxExits)
	e := t.Exits[name]
	if e == nil {
		e = &Exit{Provider: more.Provider}
		t.Exits[name] = e
	}
	e.Requests += more.Requests
	e.Failures += more.Failures
	e.ReadyAtStart = e.ReadyAtStart || more.ReadyAtStart
}

// AddRejections counts n requests that were turned away.
func (t *Traffic) AddRejections(reason string, n int64) {
	if t.Rejections == nil {
		t.Rejections = map[string]int64{}
	}
	t.Rejections[keyWithin(t.Rejections, reason, maxReasons)] += n
}

// AddProviderBytes counts n bytes through the exits of a provider.
func (t *Traffic) AddProviderBytes(provider string, n int64) {
	if t.ProviderBytes == nil {
		t.ProviderBytes = map[string]int64{}
	}
	t.ProviderBytes[provider] += n
}

// AddSlowdowns keeps those of more that are slower than any before.
func (t *Traffic) AddSlowdowns(more map[string]*v1.Slowdown) {
	for site, slowdown := range more {
		if t.Slowdowns == nil {
			t.Slowdowns = map[string]*v1.Slowdown{}
		}
		site = keyWithin(t.Slowdowns, site, maxSites)
		if known := t.Slowdowns[site]; known == nil || slowdown.SpacingSeconds > known.SpacingSeconds {
			t.Slowdowns[site] = slowdown
		}
	}
}

// keyWithin returns key, or Others if that would give m more than limit keys.
func keyWithin[V any](m map[string]V, key string, limit int) string {
	if _, found := m[key]; found || len(m) < limit {
		return key
	}
	return Others
}

// Add adds more to t.
func (t *Traffic) Add(more *Traffic) {
	for name, site := range more.Sites {
		t.Site(name).Add(site)
	}
	for name, exit := range more.Exits {
		t.AddExit(name, *exit)
	}
	for reason, n := range more.Rejections {
		t.AddRejections(reason, n)
	}
	for provider, n := range more.ProviderBytes {
		t.AddProviderBytes(provider, n)
	}
	for site, denials := range more.Denials {
		t.AddDenials(site, denials)
	}
	t.AddSlowdowns(more.Slowdowns)
	t.Workers = max(t.Workers, more.Workers)
}

// Add adds later traffic to s.
func (s *Site) Add(more *Site) {
	s.Requests += more.Requests
	s.FromDisk += more.FromDisk
	addCounts(s.Failures, more.Failures)
	addCounts(s.Statuses, more.Statuses)
	addCounts(s.Refusals, more.Refusals)
	for status, n := range more.PausingErrors {
		s.AddPausingErrors(status, n)
	}
	s.SentBytes += more.SentBytes
	s.ReceivedBytes += more.ReceivedBytes
	s.LatestError = cmp.Or(more.LatestError, s.LatestError)
	s.AbandonedTunnels += more.AbandonedTunnels
	s.Hidden = s.Hidden || more.Hidden
	s.HeldByBuiltInRate = s.HeldByBuiltInRate || more.HeldByBuiltInRate
	s.Uncounted = s.Uncounted || more.Uncounted
	s.Unenforced = union(s.Unenforced, more.Unenforced)
	s.Unsigned = union(s.Unsigned, more.Unsigned)
}

// AddPausingErrors adds n responses to PausingErrors.
func (s *Site) AddPausingErrors(status int, n int64) {
	if s.PausingErrors == nil {
		s.PausingErrors = map[int]int64{}
	}
	s.PausingErrors[status] += n
}

// NoteUnenforced records that some of the traffic has passed a limit unchecked.
func (s *Site) NoteUnenforced(limit v1.Limit) { s.Unenforced = union(s.Unenforced, []v1.Limit{limit}) }

// NoteUnsigned records that a request has gone without the signature that the site's rule asks for.
func (s *Site) NoteUnsigned(reason v1.UnsignedReason) {
	s.Unsigned = union(s.Unsigned, []v1.UnsignedReason{reason})
}

func addCounts[K comparable](sum, more map[K]int64) {
	for key, n := range more {
		sum[key] += n
	}
}

// union returns the values of both lists, sorted. It may change a.
func union[T ~string](a, b []T) []T {
	a = append(a, b...)
	slices.Sort(a)
	return slices.Compact(a)
}
