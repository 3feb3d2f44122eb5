// Package providertest is the conformance suite for providers.Provider.
//
// It has one test, called a row, for every MUST in docs/reference/provider-contract.md that is
// observable through the interface. The provider's Profile selects the rows that apply. To use
// it, fill in a Suite and call Run. Run leaves out a row whose Lab hook is not set, and logs that
// the row "is not checked", which only `go test -v` shows.
//
// Each row needs a mutant, which is the fake provider with one fault. The mutant must fail its
// row, and no other row unless it declares that one too. Each row must also pass for at least one
// provider. The fake provider also passes the rows when it is wrapped for metrics, for tracing
// and by a maxInstances that no row reaches.
package providertest

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// Suite describes the provider under test. New and Installation are required.
type Suite struct {
	// New returns a provider and registers its cleanup. It is called for every row. Rows use
	// unique names, so they may share a backend.
	New func(t *testing.T) providers.Provider
	// Installation is the installation that the provider is configured with.
	Installation string
	// Name is the provider's configured name. If empty, any name is accepted.
	Name string
	// Request adds backend-specific fields, such as placement or port, to each request.
	Request func(t *testing.T, req *providers.CreateRequest)
	// Secrets lists credentials that must never appear in output. Use at least eight characters,
	// or some encodings are not detected.
	Secrets []string

	// Checker and Inventory declare that the provider implements these optional interfaces.
	Checker, Inventory bool
	// ListsState declares that ListByTag reports state and IP. A provider that would need a call
	// per instance may leave them empty.
	ListsState bool

	// Lab holds the backend hooks.
	Lab Lab

	RunningWithin time.Duration // limit from Create to Running; default 30 s
	GoneWithin    time.Duration // limit from Delete to NotFound; default 30 s
	PromptWithin  time.Duration // limit from cancellation to return; default 2 s
	Poll          time.Duration // polling interval; default 20 ms
}

// Run runs each applicable row as a subtest and returns the names of those that ran.
func (s Suite) Run(t *testing.T) (ran []string) {
	profile := profileOf(t, s.New(t))
	for _, row := range Rows() {
		if skipInSubprocess(row.Name) {
			continue
		}
		if reason := s.LeftOut(row, profile); reason != "" {
			t.Log(reason)
			continue
		}
		ran = append(ran, row.Name)
		t.Run(row.Name, func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("contract §%s; breaks: %s; reported: %v", row.Section, row.Breaks, row.Reports)
				}
			})
			row.execute(newFixture(t, t, s))
		})
	}
	return ran
}

// LeftOut returns the reason why row is skipped for profile, or "" if it runs. tools/contract
// parses this text.
func (s Suite) LeftOut(row Row, profile providers.Profile) string {
	if row.applies != nil {
		if reason := row.applies(profile); reason != "" {
			return fmt.Sprintf("%s does not fit the profile: %s", row.Name, reason)
		}
	}
	for need := range strings.FieldsSeq(row.Needs) {
		if s.isUnset(need) {
			return fmt.Sprintf("%s is not checked: it needs Suite.%s", row.Name, need)
		}
	}
	return ""
}

// Failures runs one row and returns its failures without failing t. It exists to test the suite
// itself.
func (s Suite) Failures(t *testing.T, name string) []string {
	t.Helper()
	if skipInSubprocess(name) {
		return nil
	}
	for _, row := range Rows() {
		if row.Name == name {
			return record(t, func(r *recorder) { row.execute(newFixture(r, t, s)) })
		}
	}
	t.Fatalf("unknown row %q", name)
	return nil
}

// isUnset reports whether the Suite field at a dotted path is zero. It panics on an unknown
// field.
func (s Suite) isUnset(field string) bool {
	v := reflect.ValueOf(s)
	for name := range strings.SplitSeq(field, ".") {
		v = v.FieldByName(name)
	}
	return v.IsZero()
}

// The defaults suit a backend on the same machine. Remote backends should set their own.
const (
	defaultWithin = 30 * time.Second
	defaultPrompt = 2 * time.Second
	defaultPoll   = 20 * time.Millisecond
)

func (s Suite) withDefaults() Suite {
	s.RunningWithin = cmp.Or(s.RunningWithin, defaultWithin)
	s.GoneWithin = cmp.Or(s.GoneWithin, defaultWithin)
	s.PromptWithin = cmp.Or(s.PromptWithin, defaultPrompt)
	s.Poll = cmp.Or(s.Poll, defaultPoll)
	return s
}
