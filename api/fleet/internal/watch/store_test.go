package watch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var noon = time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)

// after returns a time relative to noon.
func after(seconds float64) time.Time { return noon.Add(time.Duration(seconds * float64(time.Second))) }

func TestClassify(t *testing.T) {
	t.Parallel()
	p := &v1.Proxy{}
	open := func(run string, started, changed float64) row {
		return row{run: run, started: after(started), changed: after(changed)}
	}
	old := func(run string, started float64) row { return row{run: run, started: after(started)} }
	closed := func(run string, started, closedAt float64) row {
		return row{run: run, started: after(started), changed: after(started), closed: after(closedAt)}
	}
	continues := func(run string, started, closedAt float64) row {
		r := closed(run, started, closedAt)
		r.continued = true
		return r
	}
	for name, tc := range map[string]struct {
		prev *entry // nil if unknown
		row  row
		want action
	}{
		"new":                         {nil, open("a", 0, 1), actionUpdate},
		"new, undated":                {nil, old("a", 0), actionUpdate},
		"closed before first seen":    {nil, closed("a", 0, 5), actionRemove},
		"continued before first seen": {nil, continues("a", 0, 5), actionRemove},
		"duplicate":                   {&entry{row: open("a", 0, 1), proxy: p}, open("a", 0, 1), actionUpdate},
		"newer change":                {&entry{row: open("a", 0, 1), proxy: p}, open("a", 0, 2), actionUpdate},
		"older change":                {&entry{row: open("a", 0, 2), proxy: p}, open("a", 0, 1), actionIgnore},
		"undated after dated":         {&entry{row: open("a", 0, 2), proxy: p}, old("a", 0), actionIgnore},
		"undated change":              {&entry{row: old("a", 0), proxy: p}, old("a", 0), actionUpdate},
		"first dated change":          {&entry{row: old("a", 0), proxy: p}, open("a", 0, 1), actionUpdate},
		"closed":                      {&entry{row: open("a", 0, 1), proxy: p}, closed("a", 0, 5), actionRemove},
		"closed, undecodable":         {&entry{row: open("a", 0, 1)}, closed("a", 0, 5), actionRemove},
		"duplicate close":             {&entry{row: closed("a", 0, 5)}, closed("a", 0, 5), actionIgnore},
		"late row after close":        {&entry{row: closed("a", 0, 5)}, open("a", 0, 4), actionIgnore},
		"continued":                   {&entry{row: open("a", 0, 1), proxy: p}, continues("a", 0, 5), actionKeep},
		"duplicate continue":          {&entry{row: continues("a", 0, 5), proxy: p}, continues("a", 0, 5), actionIgnore},
		"late row after continue":     {&entry{row: continues("a", 0, 5), proxy: p}, open("a", 0, 4), actionIgnore},
		"next run":                    {&entry{row: continues("a", 0, 5), proxy: p}, open("b", 5, 5.1), actionUpdate},
		"next run, undated":           {&entry{row: continues("a", 0, 5), proxy: p}, old("b", 5), actionUpdate},
		"next run arrives before the close": {
			&entry{row: open("a", 0, 1), proxy: p}, open("b", 5, 5.1), actionUpdate,
		},
		"close arrives after the next run": {
			&entry{row: open("b", 5, 5.1), proxy: p}, continues("a", 0, 5), actionIgnore,
		},
		"late row of previous run":  {&entry{row: open("b", 5, 5.1), proxy: p}, open("a", 0, 4), actionIgnore},
		"recreated after close":     {&entry{row: closed("a", 0, 5)}, open("b", 6, 6.1), actionUpdate},
		"recreated before close":    {&entry{row: open("a", 0, 1), proxy: p}, open("b", 6, 6.1), actionUpdate},
		"close of previous proxy":   {&entry{row: open("b", 6, 6.1), proxy: p}, closed("a", 0, 5), actionIgnore},
		"recreated and closed":      {&entry{row: open("a", 0, 1), proxy: p}, closed("b", 6, 7), actionRemove},
		"later run continued":       {&entry{row: open("a", 0, 1), proxy: p}, continues("b", 6, 7), actionKeep},
		"tombstone, then continued": {&entry{row: closed("a", 0, 5)}, continues("b", 6, 7), actionRemove},
		"reset after close":         {&entry{row: closed("a", 0, 5)}, open("b", 0, 1), actionUpdate},
		"reset to before the last change": {
			&entry{row: row{run: "a", started: after(0), changed: after(3), closed: after(5)}}, open("b", 0, 1), actionUpdate,
		},
		"reset before close": {&entry{row: open("a", 0, 1), proxy: p}, open("b", 0, 2), actionUpdate},
		"close of reset run": {&entry{row: open("b", 0, 2), proxy: p}, closed("a", 0, 5), actionIgnore},
		"close of reset run with a later change": {
			&entry{row: open("b", 0, 2), proxy: p},
			row{run: "a", started: after(0), changed: after(3), closed: after(5)},
			actionIgnore,
		},
		"late row of reset run": {&entry{row: open("b", 0, 2), proxy: p}, open("a", 0, 1), actionIgnore},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var prev entry
			if tc.prev != nil {
				prev = *tc.prev
			}
			require.Equal(t, tc.want, classify(prev, tc.prev != nil, tc.row))
		})
	}
}

func TestCountMatches(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		count, before, after int64
		want                 bool
	}{
		"equal":                    {3, 3, 3, true},
		"closed before the count":  {2, 3, 2, true},
		"closed after the count":   {3, 3, 2, true},
		"missed a close":           {2, 3, 3, false},
		"missed an open run":       {4, 3, 3, false},
		"missed one of two closes": {1, 3, 2, false},
		"all closed":               {0, 3, 0, true},
		"unknown run":              {1, 0, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, tc.want, countMatches(tc.count, tc.before, tc.after))
		})
	}
}

func TestClockSkew_IsLowerBound(t *testing.T) {
	t.Parallel()
	var o clockSkew
	require.False(t, o.known)
	o.observe(after(-3600), after(0)) // nothing has changed for an hour
	require.Equal(t, after(-3540), o.serverTime(after(60)), "both clocks advance at the same rate")
	o.observe(after(70), after(60)) // the server is ahead
	require.Equal(t, after(110), o.serverTime(after(100)))
	o.observe(after(60), after(60)) // an older row does not lower the bound
	require.Equal(t, after(110), o.serverTime(after(100)))
	require.Equal(t, after(0), o.serverTime(after(-10)), "the bound also applies to the past")

	corrected := clockSkew{}
	corrected.observe(after(300), after(0)) // five minutes ahead, then corrected
	for s := 1.0; s <= 2*skewWindow.Seconds(); s++ {
		corrected.observe(after(s), after(s))
	}
	require.Equal(t, after(2000), corrected.serverTime(after(2000)))
}

func TestStore_HasUndated(t *testing.T) {
	t.Parallel()
	dated, undated := row{started: after(0), changed: after(1)}, row{started: after(2)}
	closed := row{started: after(2), closed: after(3)}
	for name, tc := range map[string]struct {
		rows []row
		want bool
	}{
		"empty":                    {nil, false},
		"all dated":                {[]row{dated, dated}, false},
		"one undated":              {[]row{dated, undated}, true},
		"undated but closed":       {[]row{dated, closed}, false},
		"undated but just started": {[]row{dated, {started: after(2.1)}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := store{entries: map[string]entry{}}
			for i, r := range tc.rows {
				s.put(string(rune('a'+i)), entry{row: r, proxy: new(v1.Proxy)})
			}
			require.Equal(t, tc.want, s.hasUndated(after(2)))
		})
	}
}

func TestStore_SharesProxies(t *testing.T) {
	t.Parallel()
	s := store{entries: map[string]entry{}}
	for _, name := range []string{"b", "a"} {
		s.put(name, entry{proxy: &v1.Proxy{Metadata: v1.Metadata{Namespace: "default", Name: name}}})
	}
	s.put("gone", entry{})
	all := s.proxies()
	require.Len(t, all, 2)
	require.Same(t, s.entries["a"].proxy, all[0])
	require.Same(t, s.entries["b"].proxy, all[1])
}
