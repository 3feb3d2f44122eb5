package siterule

import (
	"strings"

	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// This file reads deny, exits and robots. Unlike other fields, they may not be present without a value. That would
// inherit, and so allow what its author meant to restrict.

// anyExit lifts the exits of a less specific rule.
const anyExit = "any"

// The values of robots.
const (
	robotsObey   = "obey"
	robotsIgnore = "ignore"
)

func (e entry) checkDeny() error {
	if v := e.source.Get("deny"); v.Exists() && e.Deny == nil {
		return v.Errorf("is empty; write true to refuse the site, or false to allow it")
	}
	return nil
}

func (e entry) checkRobots() error {
	v := e.source.Get("robots")
	if !v.Exists() || e.Robots == robotsObey || e.Robots == robotsIgnore {
		return nil
	}
	return v.Invalid("is unknown; use " + robotsObey + " or " + robotsIgnore)
}

// readExits returns the zero Selector if the entry has no exits, or lifts them.
func (e entry) readExits() (proxyselector.Selector, error) {
	v := e.source.Get("exits")
	if !v.Exists() || strings.EqualFold(strings.TrimSpace(e.Exits), anyExit) {
		return proxyselector.Selector{}, nil
	}
	selector, err := username.ParseSelector(e.Exits)
	if err != nil {
		return selector, v.Invalid(err.Error() + `, or write "` + anyExit + `" for every exit`)
	}
	return selector, nil
}

// checkSplitExits explains two mistakes that Decode would report in the terms of YAML.
func checkSplitExits(item document.Value) error {
	const example = `as in exits: "pool-shop,region-de"`
	exits := item.Get("exits")
	if !exits.Exists() {
		return nil
	}
	if exits.IsList() || exits.IsMapping() {
		return exits.Errorf("is not one selector; write pairs that must all match, " + example)
	}
	members, _ := item.Members() // Decode reports the error
	for _, m := range members {
		if username.IsSelector(m.Key) { // between braces, a comma ends the value
			return exits.Errorf("has a comma outside quotes; quote the whole selector, " + example)
		}
	}
	return nil
}

// restrict sets the restrictions that e has in r.
func (e entry) restrict(r *Rule) {
	if e.Deny != nil {
		r.DeniedBy = ""
		if *e.Deny {
			r.DeniedBy = e.Match
		}
	}
	if e.Exits != "" {
		r.Exits = e.selector
		r.ExitsText = ""
		r.ExitsBy = ""
	}
	if e.selector != (proxyselector.Selector{}) {
		r.ExitsText = strings.Join(strings.Fields(e.Exits), "")
		r.ExitsBy = e.Match
	}
	if e.Robots != "" {
		r.ObeysRobots = e.Robots == robotsObey
	}
}
