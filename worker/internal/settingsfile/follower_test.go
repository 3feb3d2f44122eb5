package settingsfile

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/testsuite/harness/filetime"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// newFollower returns a follower of a file with text. Its edit function writes the file, and lets some time pass.
func newFollower(t *testing.T, text string) (_ *Follower, edit func(text string, d time.Duration)) {
	t.Helper()
	sources := config.Sources{
		File:    filepath.Join(t.TempDir(), "worker.yaml"),
		Environ: []string{"EGRESSFLEET_ROLES=gateway", "EGRESSFLEET_INSTALLATION=test"},
	}
	version, err := sources.Parse([]byte(text))
	require.NoError(t, err)
	f := New(t.Context(), Start{Sources: sources, Fixed: version, Live: version}, Deps{
		Life: lifecycle.New(slog.New(slog.DiscardHandler), nil), Metrics: prometheus.NewRegistry(),
	})
	return f, func(text string, d time.Duration) {
		filetime.Write(t, sources.File, text, time.Now())
		<-time.After(d)
		f.Announce(t.Context(), f.Err())
	}
}

func TestSettingsFollower_IgnoresAHalfWrittenFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const start = "gateway:\n  siteWait: 5s\n"
		const first, second = start + "  sites: [{match: a.invalid}]\n", start + "  sites: [{match: b.invalid}]\n"
		f, write := newFollower(t, first)
		write(start, reload.Interval)
		require.Equal(t, first, string(f.applied.Text))
		write(second, reload.Quiet)
		require.Equal(t, second, string(f.applied.Text))
	})
}

func TestSettingsFollower_WarnsOnceOfADoubtfulEdit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, write := newFollower(t, "gateway: {}\n")
		var log output.Log
		f.deps.Life = lifecycle.New(slog.New(slog.NewTextHandler(&log, nil)), nil)
		for _, rate := range []string{"1", "2"} {
			write("gateway: {sites: [{match: all, rate: "+rate+"}]}\n", reload.Quiet)
			require.Equal(t, 1, strings.Count(log.String(), `level=WARN msg="gateway.sites: match: all`))
		}
	})
}

func TestSettingsFollower_SaysWhenEverySiteLosesItsRateOrRobots(t *testing.T) {
	t.Parallel()
	const (
		polite    = `[{match: "*", rate: 1/s, robots: obey}]`
		bySetting = `[{match: "*", robots: obey}], siteRate: 1/s`
		confirmed = `level=INFO msg="applied the edited settings: gateway.sites"`
		warned    = `level=WARN msg="applied the edited settings: gateway.sites; the gateway now `
	)
	for _, c := range []struct{ before, after, want string }{
		{polite, `[{match: "*", banStatus: [403]}]`, warned + "has no rate limit and ignores robots.txt, unless"},
		{polite, `[{match: a.example, rate: 1, robots: obey}]`, `set rate and robots: obey for \"*\""`},
		{polite, `[]`, warned + "has no rate limit and ignores robots.txt, unless"},
		{polite, `[{match: "*", rate: 0, robots: obey}]`, warned + "has no rate limit, unless"},
		{polite, `[{match: "*", rate: 1/s, robots: ignore}]`, warned + "ignores robots.txt, unless"},
		{polite, `[{match: "*", rate: 5/s, robots: obey}]`, confirmed},
		{polite, `[{match: "*", rate: 1/s, robots: obey}, {match: a.example, rate: 0, robots: ignore}]`, confirmed},
		{`[{match: "*", banStatus: [403]}]`, `[]`, confirmed},
		{polite, bySetting, `level=INFO msg="applied the edited settings: gateway.site`},
		{bySetting, `[{match: "*", robots: obey}]`, "gateway.siteRate; the gateway now has no rate limit, unless"},
	} {
		synctest.Test(t, func(t *testing.T) {
			settings := func(sites string) string {
				return "gateway: {identity: {agent: ShopBot}, sites: " + sites + "}\n"
			}
			f, write := newFollower(t, settings(c.before))
			var log output.Log
			f.deps.Life = lifecycle.New(slog.New(slog.NewTextHandler(&log, nil)), nil)
			f.deps.Apply = func(config.Config) error { return nil }

			write(settings(c.after), reload.Quiet)
			require.Contains(t, log.String(), c.want, c.after)
		})
	}
}

func TestSettingsFollower_ClearsItsGaugesWhenAnEditIsUndone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const original = "gateway: {}\n"
		f, write := newFollower(t, original)
		for edit, gauge := range map[string]prometheus.Gauge{
			"gateway: {siteWait: soon}\n": f.gauges.invalid, "gateway: {accessLog: true}\n": f.gauges.needsRestart,
		} {
			write(edit, reload.Quiet)
			require.InDelta(t, 1, testutil.ToFloat64(gauge), 0, edit)
			require.Len(t, f.Problems(), 1)
			write(original, reload.Quiet)
			require.Zero(t, testutil.ToFloat64(gauge), edit)
			require.Empty(t, f.Problems())
		}
	})
}

// A short run can end before an edited file has been unchanged for reload.Quiet.
func TestSettingsFollower_ReportsTheTextOfAFailedStartAtOnce(t *testing.T) {
	t.Parallel()
	const good, failed = "gateway: {}\n", "gateway: {siteWait: soon}\n"
	for text, problems := range map[string]int{
		failed:       1,
		"gateway: [": 0, // a later edit, which may be half written
	} {
		synctest.Test(t, func(t *testing.T) {
			first, _ := newFollower(t, good)
			start := first.start
			start.Failed = config.FailedStart{Settings: []byte(failed)}
			filetime.Write(t, start.Sources.File, text, time.Now())

			f := New(t.Context(), start, Deps{Life: first.deps.Life, Metrics: prometheus.NewRegistry()})
			require.Len(t, f.Problems(), problems, text)
			require.Equal(t, good, string(f.Current().Text))
		})
	}
}
