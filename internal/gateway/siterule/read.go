package siterule

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// The range of a rate. The lowest is a request in about 17 minutes.
const minRate, maxRate = 0.001, 1e6

// entry is a rule as it is written. A nil field is inherited.
type entry struct {
	Match       string   `json:"match"`
	Rate        *float64 `json:"rate"`
	Concurrency *int     `json:"concurrency"`
	Backoff     Backoff  `document:"lower"   json:"backoff"`
	BanStatus   *[]int   `json:"banStatus"`
	RetryBanned *bool    `json:"retryBanned"`
	Deny        *bool    `json:"deny"`
	Exits       string   `json:"exits"`
	Robots      string   `document:"lower"   json:"robots"`

	Sign           *bool        `json:"sign"`
	SignatureAgent botauth.Form `document:"lower" json:"signatureAgent"`

	source   document.Value
	selector proxyselector.Selector // of Exits
}

// Read returns the rules in a list. Its error covers every invalid rule.
func Read(list document.Value) (Rules, error) {
	items, err := list.Items()
	errs, entries := []error{err}, map[string]entry{}
	for _, item := range items {
		e, err := readEntry(item)
		if _, repeated := entries[e.Match]; err == nil && repeated {
			err = item.Get("match").Invalid("has a rule already; merge the two")
		}
		errs, entries[e.Match] = append(errs, err), e
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	rules := Rules{}
	// A rule's parents have shorter matches, so they are complete when it inherits from them.
	for _, match := range slices.SortedFunc(maps.Keys(entries), byGenerality) {
		e := entries[match]
		if rules[match] = e.inherit(*rules.For(match)); e.RetryBanned != nil && *e.RetryBanned {
			errs = append(errs, e.checkRetry(rules[match]))
		}
	}
	return rules, errors.Join(errs...)
}

// byGenerality relies on Any sorting before every name of its length.
func byGenerality(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }

func readEntry(item document.Value) (e entry, err error) {
	if err := checkSplitExits(item); err != nil {
		return e, err
	}
	if err := item.Decode(&e); err != nil {
		return e, err
	}
	e.source = item
	e.Match, err = normalizeMatch(item.Get("match"), e.Match)
	var exitsErr error
	e.selector, exitsErr = e.readExits()
	return e, errors.Join(
		err, e.checkLimits(), e.checkResponses(), e.checkDeny(), exitsErr, e.checkRobots(), e.checkSigning(),
	)
}

func normalizeMatch(v document.Value, match string) (string, error) {
	host, err := hostname.Parse(match)
	switch {
	case match == Any:
		return match, nil
	case match == "":
		return "", v.Errorf(`is required; write a domain such as shop.example, or "*" for every site`)
	case strings.HasPrefix(match, "*."), strings.HasPrefix(match, "."):
		return "", v.Invalid("has a wildcard; write only the domain, which includes its subdomains")
	case err != nil:
		return "", v.Invalid(`is not a domain; write one without scheme, port or path, such as shop.example, or "*"`)
	case host.IsPublicSuffix():
		return "", v.Invalid(`is a public suffix; name a site, or write "*"`)
	}
	return host.Name, nil
}

func (e entry) checkLimits() (err error) {
	if r := e.Rate; r != nil && *r != 0 && !(*r >= minRate && *r <= maxRate) { // NaN fails both comparisons
		err = e.source.Get("rate").Invalid("is out of range; use 0.001 to 1000000 requests a second, or 0 for no limit")
	}
	if e.Concurrency != nil && *e.Concurrency < 0 {
		err = errors.Join(err, e.source.Get("concurrency").Invalid("is negative; use at least 1, or 0 for no limit"))
	}
	return err
}

func (e entry) checkResponses() (err error) {
	if !slices.Contains([]Backoff{"", BackoffSite, BackoffExit, BackoffNone}, e.Backoff) {
		err = e.source.Get("backoff").Invalid("is unknown; use site, exit or none")
	}
	// A 429 asks for fewer requests. Treating it as a ban would move the same load to the next exit.
	invalid := func(status int) bool { return status < 300 || status > 599 || status == 407 || status == 429 }
	if e.BanStatus != nil && slices.ContainsFunc(*e.BanStatus, invalid) {
		err = errors.Join(err, e.source.Get("banStatus").Errorf(
			"has a status that cannot mean a ban; use 300 to 599, except 407 and 429 (for which there is backoff: exit)"))
	}
	return err
}

func (e entry) checkRetry(r *Rule) error {
	if len(r.BanStatus) > 0 {
		return nil
	}
	return e.source.Get("retryBanned").Errorf("has no effect without banStatus; add one, such as [403]")
}

// inherit returns the parent's rule with e's fields.
func (e entry) inherit(r Rule) *Rule {
	if setsPace := e.Rate != nil || e.Concurrency != nil || e.Backoff != ""; setsPace && e.Match != Any {
		r.Scope = e.Match
	}
	r.Backoff = cmp.Or(e.Backoff, r.Backoff, BackoffSite)
	r.Rate, r.Concurrency = *cmp.Or(e.Rate, &r.Rate), *cmp.Or(e.Concurrency, &r.Concurrency)
	r.BanStatus, r.RetryBanned = *cmp.Or(e.BanStatus, &r.BanStatus), *cmp.Or(e.RetryBanned, &r.RetryBanned)
	e.restrict(&r)
	e.setSigning(&r)
	return &r
}

// Parse reads rules from YAML or JSON text. Blank text has none.
func Parse(text string) (Rules, error) {
	const maxBytes = 1 << 20
	list, err := document.Format{Limit: maxBytes}.One([]byte(cmp.Or(strings.TrimSpace(text), "[]")))
	if err != nil {
		return nil, err
	}
	return Read(list)
}
