package cost

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

const (
	crawlSize      = 10
	shortCrawlSize = 3

	// maxCrawlActions is a daily limit. One more action every ten seconds would break it.
	maxCrawlActions = 33_000

	requestInterval = 200 * time.Millisecond
	// warmUp lets the gateway and the Pool learn of the ban, which is a change and may cost actions.
	warmUp = 15 * time.Second
	// crawlWindow is a multiple of every schedule's interval, except that of orphan collection.
	crawlWindow      = 4 * time.Minute
	shortCrawlWindow = 5 * time.Second
)

// The figures of Crawl.
const (
	figureAll     = "actions"
	figureQueries = "actions: queries"
	figureSignals = "actions: signals"
	figureRetries = "actions: activity retries"
	figureOthers  = "actions: schedules and others"
)

// Crawl returns the benchmark of a small fleet's cost while it carries traffic. Unlike Part, it runs the release
// binary in real time and counts every action, so it also finds a source of cost that nobody has thought of.
func Crawl() runner.Part {
	const unit = "per day"
	return runner.Part{
		Name: "cost-crawl", Description: "Temporal actions of a Pool under traffic, with a ban and a budget",
		Size: crawlSize, ShortSize: shortCrawlSize, Runs: 1,
		Open: func(ctx context.Context, c runner.Config) (runner.Fixture, error) {
			fx, err := openCrawl(ctx, c)
			if err != nil {
				return runner.Fixture{}, err
			}
			return runner.Fixture{Run: fx.run, Close: fx.close}, nil
		},
		Figures: []runner.Figure{
			{Name: figureAll, Unit: unit, Limit: runner.AtMost(maxCrawlActions)},
			{Name: figureQueries, Unit: unit, Limit: runner.AtMost(0)},
			{Name: figureSignals, Unit: unit},
			{Name: figureRetries, Unit: unit},
			{Name: figureOthers, Unit: unit},
		},
	}
}

func (fx *crawlFixture) run(ctx context.Context, _ int) (runner.Samples, error) {
	start := betweenSchedules(time.Now().Add(warmUp))
	window := crawlWindow
	if fx.Short {
		start = time.Now()
		window = shortCrawlWindow
	}
	before, err := fx.crawlUntil(ctx, start)
	if err != nil {
		return nil, err
	}
	after, err := fx.crawlUntil(ctx, start.Add(window))
	if err != nil {
		return nil, err
	}
	if err := fx.checkBanAndBudget(ctx); err != nil {
		return nil, err
	}
	return crawlSamples(after.since(before).counter, window), nil
}

// betweenSchedules returns the first middle of a minute after t. The frequent schedules start their runs early in a
// minute, so a window that starts in the middle cuts none of those runs in two.
func betweenSchedules(t time.Time) time.Time {
	return t.Round(time.Minute).Add(time.Minute / 2)
}

// crawlUntil sends requests through the gateway until end, and then reads the server's metric.
func (fx *crawlFixture) crawlUntil(ctx context.Context, end time.Time) (reading, error) {
	for time.Now().Before(end) {
		if err := fx.fetch(ctx); err != nil {
			return reading{}, err
		}
		if err := sleep.For(ctx, requestInterval); err != nil {
			return reading{}, err
		}
	}
	counter, err := fx.meter.actions(ctx)
	return reading{counter: counter}, err
}

// checkBanAndBudget guards against a count that is low because the ban or the budget never reached Temporal.
// Reading them may cost actions, so it must not run during the count.
func (fx *crawlFixture) checkBanAndBudget(ctx context.Context) error {
	stored, err := fx.Bans(ctx, 0)
	if err != nil {
		return err
	}
	if len(stored.Bans) != 1 {
		return fmt.Errorf("the fleet has stored %d bans, want 1", len(stored.Bans))
	}
	usage, err := fx.Usage(ctx)
	if err != nil {
		return err
	}
	if len(usage) == 0 {
		return errors.New("the gateway has stored no usage of its budget")
	}
	return nil
}

// crawlSamples scales the actions of a window, which are given by type, to a day.
func crawlSamples(counter map[string]float64, window time.Duration) runner.Samples {
	var all float64
	for _, n := range counter {
		all += n
	}
	queries := counter[actionQuery]
	signals := counter[actionSignal] + counter[actionSignalWithStart]
	retries := counter[actionRetry]
	daily := func(n float64) runner.Sample { return runner.Sample{Value: n * cyclesPerDay(window)} }
	return runner.Samples{
		figureAll:     daily(all),
		figureQueries: daily(queries),
		figureSignals: daily(signals),
		figureRetries: daily(retries),
		figureOthers:  daily(all - queries - signals - retries),
	}
}
