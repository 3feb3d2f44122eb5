package proxylist

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"

	"github.com/egressfleet/egressfleet/internal/access"
)

// Allows reports whether a token may use an entry with the given labels. If the token may use no
// entry at all, it logs the reason once for each version of the list.
//
// Use it instead of Grant.Sees. There, tier!=gold matches a proxy without the label, which suits
// validated labels. A list's labels come from a spreadsheet, where a column may be renamed, dropped
// or capitalised, and none of that may grant access. So every key must name a column, and an
// exclusion covers every spelling of its value, while an inclusion needs the exact one.
func (f *File) Allows(grant *access.Grant, l *Labels) bool {
	if !grant.Restricted() {
		return true
	}
	s := f.state.Load()
	if cached, ok := s.restrictions.Load(grant); ok {
		return cached.(restriction).allows(l) //nolint:forcetypeassert // the map holds nothing else
	}
	r := newRestriction(grant)
	if _, raced := s.restrictions.LoadOrStore(grant, r); !raced {
		if reason := r.whyNone(s.entries); reason != "" {
			f.log.Warn("a token may use no entry of the upstream list", slog.String("token", grant.Name),
				slog.String("reason", reason))
		}
	}
	return r.allows(l)
}

// restriction is a token's limits as they apply to list entries.
type restriction struct {
	refusal string // if set, why no entry is allowed, whatever its labels
	terms   []term
}

// term is one requirement of a label selector.
type term struct {
	labels.Requirement
	column   string
	excluded []string // the folded values of != and notin
}

func newRestriction(grant *access.Grant) (r restriction) {
	if !grant.Enters("") {
		return restriction{refusal: "it is limited to namespaces, and list entries have none; restrict it by labels instead"}
	}
	requirements, err := labels.ParseToRequirements(grant.Labels())
	if err != nil || len(requirements) == 0 {
		return restriction{refusal: "its labels select nothing; correct them in api.tokensFile"}
	}
	for _, requirement := range requirements {
		t := term{Requirement: requirement, column: fold(requirement.Key())}
		if op := t.Operator(); op == selection.NotEquals || op == selection.NotIn {
			for _, value := range t.ValuesUnsorted() {
				t.excluded = append(t.excluded, fold(value))
			}
		}
		r.terms = append(r.terms, t)
	}
	return r
}

func (r restriction) allows(l *Labels) bool {
	return r.refusal == "" && !slices.ContainsFunc(r.terms, func(t term) bool { return !t.allows(l) })
}

func (t term) allows(l *Labels) bool {
	if !l.hasColumn(t.column) {
		return false
	}
	if t.excluded == nil && t.Operator() != selection.DoesNotExist {
		value := l.get(t.column)
		return value != "" && t.Matches(labels.Set{t.Key(): value})
	}
	for row := l; row != nil; row = row.repeat {
		for value := range row.values(t.column) {
			if t.Operator() == selection.DoesNotExist || t.excludes(value) {
				return false
			}
		}
	}
	return true
}

// excludes also looks at each item of a cell such as "gold, silver".
func (t term) excludes(cell string) bool {
	for item := range strings.FieldsFuncSeq(cell, func(r rune) bool { return strings.ContainsRune(",;|/", r) }) {
		if slices.Contains(t.excluded, fold(item)) {
			return true
		}
	}
	return slices.Contains(t.excluded, fold(cell))
}

// whyNone returns "" unless r rejects every entry of a list that has some.
func (r restriction) whyNone(entries []Entry) string {
	if len(entries) == 0 || slices.ContainsFunc(entries, func(e Entry) bool { return r.allows(e.Labels) }) {
		return ""
	}
	if r.refusal != "" {
		return r.refusal
	}
	for _, t := range r.terms {
		if !slices.ContainsFunc(entries, func(e Entry) bool { return e.Labels.hasColumn(t.column) }) {
			return fmt.Sprintf("its labels name %q, but the list has no such label column; "+
				"add the column to the list's header, or correct the token", t.Key())
		}
	}
	return "no entry matches its labels; with = and in, write each value exactly as the list does, capitals included"
}
