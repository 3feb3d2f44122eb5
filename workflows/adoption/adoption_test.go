package adoption_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"

	adoptionact "github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/workflowenv"
	"github.com/egressfleet/egressfleet/workflows/adoption"
)

// stubs replaces the activities.
type stubs struct {
	keys      map[string][]string // by provider, sorted; listing a missing provider fails
	report    func(adoptionact.Input) adoptionact.AdoptReport
	mu        sync.Mutex
	inputs    []adoptionact.Input
	pageSizes []int
}

func (s *stubs) rollCall(_ context.Context, provider, after string) ([]string, error) {
	keys, listed := s.keys[provider]
	if !listed {
		return nil, providererr.Encode(
			providers.Wrap(providers.ErrPermanent, providers.OpList, provider, "", errors.New("no route to host")))
	}
	from := sort.Search(len(keys), func(i int) bool { return keys[i] > after })
	keys = keys[from:min(len(keys), from+adoptionact.PageSize)]
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pageSizes = append(s.pageSizes, len(keys))
	return keys, nil
}

func (s *stubs) adopt(_ context.Context, in adoptionact.Input) (adoptionact.AdoptReport, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.inputs = append(s.inputs, in)
	if s.report != nil {
		return s.report(in), nil
	}
	return adoptionact.AdoptReport{Provider: in.Provider}, nil
}

func (s *stubs) run(t *testing.T, in adoption.Input) (r adoption.Result) {
	t.Helper()
	env := workflowenv.New()
	for name, fn := range map[string]any{
		"ProviderNames": func(context.Context) ([]string, error) { return []string{"b", "a"}, nil },
		"RollCall":      s.rollCall, "AdoptInstances": s.adopt,
	} {
		env.RegisterActivityWithOptions(fn, activity.RegisterOptions{Name: name})
	}
	env.ExecuteWorkflow(adoption.Run, in)
	require.NoError(t, env.GetWorkflowError())
	require.NoError(t, env.GetWorkflowResult(&r))
	slices.SortFunc(s.inputs, func(a, b adoptionact.Input) int { return strings.Compare(a.Provider, b.Provider) })
	return r
}

func TestRun_PassesInputToEachProvider(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		in   adoption.Input
		want []adoptionact.Input
	}{
		"all":              {adoption.Input{}, []adoptionact.Input{{Provider: "a"}, {Provider: "b"}}},
		"one, named twice": {adoption.Input{Providers: []string{"b", "b"}}, []adoptionact.Input{{Provider: "b"}}},
		"a plan, with orphans": {
			adoption.Input{Providers: []string{"a"}, Plan: true, Orphans: true},
			[]adoptionact.Input{{Provider: "a", Plan: true, Orphans: true}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &stubs{keys: map[string][]string{"a": {"x"}, "b": {"y"}}}
			s.run(t, tc.in)
			require.Equal(t, tc.want, s.inputs)
		})
	}
}

func TestRun_SharesConflictsWithAllProviders(t *testing.T) {
	t.Parallel()
	s := &stubs{keys: map[string][]string{"a": {"x", "y"}, "b": {"y", "z"}, "c": {"y", "w"}, "d": {"w"}}}
	s.run(t, adoption.Input{Providers: []string{"a", "b", "c", "d"}})
	require.Len(t, s.inputs, 4)
	for _, in := range s.inputs {
		require.Equal(t, []string{"w", "y"}, in.Contested)
	}
}

// makeKeys returns count consecutive keys.
func makeKeys(from, count int) (keys []string) {
	for n := range count {
		keys = append(keys, fmt.Sprintf("%08d", from+n))
	}
	return keys
}

func TestRun_FetchesAllPages(t *testing.T) {
	t.Parallel()
	const count = 2*adoptionact.PageSize + 3
	last := makeKeys(count-1, 1)
	s := &stubs{keys: map[string][]string{"a": makeKeys(0, count), "b": last}}
	s.run(t, adoption.Input{})
	slices.Sort(s.pageSizes)
	require.Equal(t, []int{1, 3, adoptionact.PageSize, adoptionact.PageSize}, s.pageSizes)
	require.Len(t, s.inputs, 2)
	require.Equal(t, last, s.inputs[0].Contested, "the conflict is on the last page")
}

func TestRun_RefusesTooManyConflicts(t *testing.T) {
	t.Parallel()
	same := makeKeys(0, adoptionact.PageSize+1)
	s := &stubs{keys: map[string][]string{"a": same, "b": same}}
	r := s.run(t, adoption.Input{})
	require.Empty(t, s.inputs)
	for _, p := range r.Providers {
		require.Contains(t, p.Fault.Text, "20001 owners and UIDs are listed by more than one provider")
	}
	s = &stubs{keys: map[string][]string{"a": same[1:], "b": same[1:]}}
	s.run(t, adoption.Input{})
	require.Len(t, s.inputs[0].Contested, adoptionact.PageSize, "one page of conflicts is allowed")
}

func TestRun_ContinuesAfterListError(t *testing.T) {
	t.Parallel()
	s := &stubs{keys: map[string][]string{"b": {"y"}}}
	r := s.run(t, adoption.Input{})
	require.Equal(t, "a", r.Providers[0].Provider)
	require.Contains(t, r.Providers[0].Fault.Text, "no route to host")
	require.Nil(t, r.Providers[1].Fault)
	require.Equal(t, []adoptionact.Input{{Provider: "b"}}, s.inputs)
	require.Contains(t, r.Markdown(), "- a was **skipped**: `a: list")
}

func TestRun_LimitsResultSize(t *testing.T) {
	t.Parallel()
	const count, each = 10, 130 // each report alone fits the budget
	s := &stubs{keys: map[string][]string{}}
	s.report = func(in adoptionact.Input) (r adoptionact.AdoptReport) {
		r.Provider = in.Provider
		for range each {
			r.Findings = append(r.Findings, adoptionact.Finding{ID: "x", Detail: strings.Repeat("<", 200)})
		}
		return r
	}
	var names []string
	for i := range count {
		names = append(names, fmt.Sprintf("p%02d", i))
		s.keys[names[i]] = []string{names[i]}
	}
	r := s.run(t, adoption.Input{Providers: names})
	raw, err := json.Marshal(r)
	require.NoError(t, err)
	require.Less(t, len(raw), 256<<10)
	total := 0
	for _, p := range r.Providers {
		total += len(p.Findings) + p.Unlisted
	}
	require.Equal(t, count*each, total)
	require.Less(t, len(r.Markdown()), 64<<10)
}
