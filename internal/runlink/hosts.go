package runlink

import (
	"cmp"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// maxHosts bounds a run's memory at some tens of megabytes. Further hosts are counted together, under Others.
const maxHosts = 250_000

// Host is what the command has got for its requests to one host. Each counts once, however many attempts it has taken.
type Host struct {
	Served int64  `json:"served,omitempty"`
	Losses []Loss `json:"losses,omitempty"`
	// RobotsServed is the part of Served that was for robots.txt.
	RobotsServed int64 `json:"robotsServed,omitempty"`
	// LostWithoutReferer has the schemes of the lost requests for a page that had no Referer.
	LostWithoutReferer Schemes `json:"lostWithoutReferer,omitempty"`
	// LostLink is the hash of a lost URL that had a Referer, or 0. HasOtherLosses is set if any other URL was lost, or one
	// without a Referer. Neither takes note of robots.txt.
	LostLink       uint64 `json:"lostLink,omitempty"`
	HasOtherLosses bool   `json:"hasOtherLosses,omitempty"`
	// Unsent counts the requests that were waiting in the gateway when a WindDown ended them. They are not among Losses.
	Unsent int64 `json:"unsent,omitempty"`
	// MayBeGone is set if a request that is LostWithoutExit has found no name or no route. Either the host was down or
	// the exits' own network, and nothing has shown which.
	MayBeGone bool `json:"mayBeGone,omitempty"`
	// TLSError is the latest error, with its fix, of a request that was lost in the gateway's handshake with a site.
	TLSError string `json:"tlsError,omitempty"`
}

// Schemes is a set of the schemes of URLs.
type Schemes uint8

// The members of Schemes.
const (
	HTTP Schemes = 1 << iota
	HTTPS
)

// Loss counts the requests of one purpose that were not served for one reason.
type Loss struct {
	Purpose Purpose `json:"purpose,omitempty"`
	Cause   Cause   `json:"cause"`
	Rule    v1.Rule `json:"rule,omitempty"` // with LostToRule
	// Unreached is a proxyerr.Unreached, with LostToError.
	Unreached string `json:"unreached,omitempty"`
	// LateAfter is set with LostToError if the client has left before the response, after a wait for its turn had taken
	// most of its time. It names that wait, and the next fields describe it as they would for such a Cause.
	LateAfter Cause `json:"lateAfter,omitempty"`
	// InSlowdown is set with LostToPause if the pause was over, and its slowdown has held the requests back.
	InSlowdown bool `json:"inSlowdown,omitempty"`
	// ErrorStatus is set with LostToPause if server errors have caused the pause, and not the site's wish.
	ErrorStatus int `json:"errorStatus,omitempty"`
	// DelaySeconds is the Crawl-delay, with LostToCrawlDelay.
	DelaySeconds float64 `json:"delaySeconds,omitempty"`

	Count int64 `json:"count"`
	// Recovered is the part of Count whose URL the command has got with a later request. In one message of a gateway, it
	// can refer to the Count of an earlier one.
	Recovered int64 `json:"recovered,omitempty"`
}

// Kind returns l without its counts. It is equal for the losses that are counted together.
func (l Loss) Kind() Loss {
	l.Count = 0
	l.Recovered = 0
	return l
}

// Purpose is what a request is for.
type Purpose string

// The purposes.
const (
	ForPage       Purpose = "" // or anything else that is not below, such as a tunnel
	ForUpload     Purpose = "upload"
	ForScript     Purpose = "script" // of a page in a browser
	ForOtherAsset Purpose = "asset"
	ForBrowser    Purpose = "browser" // itself; the command has not asked for it, so it is not counted
)

// Cause is why a request was not served.
type Cause string

// The request was refused, or has failed.
const (
	LostToRule    Cause = "rule"
	LostAsPrivate Cause = "private"
	LostToStatus  Cause = "status" // the site has answered with an error, a ban or a rate limit
	LostToError   Cause = "error"  // the site has not answered
	LostToCut     Cause = "cut"    // its exit or the gateway has gone away
)

// The request was given up while it waited in the gateway.
const (
	LostToRate            Cause = "rate" // or to a rule's concurrency
	LostToAssetRate       Cause = "assetRate"
	LostToCrawlDelay      Cause = "crawlDelay"
	LostToPause           Cause = "pause"
	LostToResponseTime    Cause = "responseTime" // which has lowered the site's rate
	LostToConnectionLimit Cause = "connections"
	LostWithoutExit       Cause = "noExit"
)

// Host returns the entry in which to count the requests to a host.
func (t *Traffic) Host(name string) *Host {
	if t.Hosts == nil {
		t.Hosts = map[string]*Host{}
	}
	name = keyWithin(t.Hosts, name, maxHosts)
	if t.Hosts[name] == nil {
		t.Hosts[strings.Clone(name)] = new(Host) // name may be part of a request's buffer
	}
	return t.Hosts[name]
}

// Add adds more to h.
func (h *Host) Add(more *Host) {
	h.Served += more.Served
	h.RobotsServed += more.RobotsServed
	h.LostWithoutReferer |= more.LostWithoutReferer
	h.HasOtherLosses = h.HasOtherLosses || more.HasOtherLosses
	if more.LostLink != 0 {
		h.NoteLostURL(more.LostLink)
	}
	h.Unsent += more.Unsent
	h.MayBeGone = h.MayBeGone || more.MayBeGone
	h.TLSError = cmp.Or(more.TLSError, h.TLSError)
	for _, loss := range more.Losses {
		h.AddLoss(loss)
	}
}

// NoteLostURL takes the hash of a lost URL that had a Referer, or 0 for any other loss.
func (h *Host) NoteLostURL(link uint64) {
	h.LostLink = cmp.Or(h.LostLink, link)
	if link == 0 || link != h.LostLink {
		h.HasOtherLosses = true
	}
}

// IsOneBrokenLink reports whether all that was lost are the tries of a single link.
func (h *Host) IsOneBrokenLink() bool { return h.LostLink != 0 && !h.HasOtherLosses }

// AddLoss adds more to the loss of the same kind.
func (h *Host) AddLoss(more Loss) {
	i := slices.IndexFunc(h.Losses, func(l Loss) bool { return l.Kind() == more.Kind() })
	if i < 0 {
		h.Losses = append(h.Losses, more)
		return
	}
	h.Losses[i].Count += more.Count
	h.Losses[i].Recovered += more.Recovered
}

// ExcuseWaits is for the traffic of a command that was asked to end. What it has given up in the gateway is unsent.
func (t *Traffic) ExcuseWaits() {
	for _, host := range t.Hosts {
		host.excuseWaits()
	}
	for i, page := range t.Pages {
		if page.Miss.IsInWait() {
			t.Pages[i].Miss = MissedUnsent
		}
	}
}

// excuseWaits moves the requests that were given up while they waited from Losses to Unsent.
func (h *Host) excuseWaits() {
	var kept []Loss
	for _, loss := range h.Losses {
		results := loss.Results()
		if results.InQueue > 0 || results.WithoutExit > 0 {
			h.Unsent += loss.Count
		} else {
			kept = append(kept, loss)
		}
	}
	h.Losses = kept
}
