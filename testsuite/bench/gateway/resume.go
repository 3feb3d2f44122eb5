package gateway

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/history"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

const (
	// measuredPages is the number of requests behind each figure of CPU.
	measuredPages = 20_000
	mebibyte      = 1 << 20
)

// The figures of ResumeAnswers.
const (
	replayStored     = "CPU to replay against forwarding, gzip from the site"
	replayCompressed = "CPU to replay against forwarding, plain HTML"
	saveStored       = "CPU with saving against forwarding, gzip from the site"
	saveCompressed   = "CPU with saving against forwarding, plain HTML"
	openTime         = "time to open"
	openCPU          = "CPU to open"
	openMemory       = "peak RSS to open, more than without a history"
)

// handling is what a run does with its requests.
type handling string

const (
	forwarding handling = "forwarding" // without --resume
	saving     handling = "saving"
	replaying  handling = "replaying"
)

// crawlHistory stands in for the command line's part of a history, which is a numbered directory for each run.
type crawlHistory struct {
	dir  string
	runs int
}

// newCrawlHistory returns an empty one, which the caller must close.
func newCrawlHistory() (*crawlHistory, error) {
	root, err := devserver.Root()
	if err != nil {
		return nil, err
	}
	// The usual temporary directory may be in memory.
	dir, err := os.MkdirTemp(filepath.Join(root, "bin"), "bench-history-")
	return &crawlHistory{dir: dir}, err
}

func (h *crawlHistory) close() error { return os.RemoveAll(h.dir) }

func (h *crawlHistory) latestRun() string { return filepath.Join(h.dir, strconv.Itoa(h.runs)) }

// addRun returns the directory of a new run.
func (h *crawlHistory) addRun() (string, error) {
	h.runs++
	return h.latestRun(), os.Mkdir(h.latestRun(), 0o700)
}

// keepRuns deletes all but the first runs.
func (h *crawlHistory) keepRuns(count int) (err error) {
	for ; h.runs > count; h.runs-- {
		err = errors.Join(err, os.RemoveAll(h.latestRun()))
	}
	return err
}

// attach attaches a new run to a worker that listens for runs.
func (h *crawlHistory) attach(ctx context.Context, b *testbed, how handling) error {
	hello, err := b.newHello(true)
	if err != nil {
		return err
	}
	if how != forwarding {
		hello.History, err = h.addRun()
		if err != nil {
			return err
		}
	}
	return b.attach(ctx, hello)
}

// addFiller enlarges the history by a run of short answers that the benchmark never requests. It calls package
// history directly, because a million requests would take several minutes.
func (h *crawlHistory) addFiller(answers int) error {
	const bodyBytes = 100
	dir, err := h.addRun()
	if err != nil {
		return err
	}
	filler := history.Open(dir)
	defer filler.Close()
	for number := range answers {
		page := shopPage{coding: gzipped, number: number}
		req, err := page.request()
		if err != nil {
			return err
		}
		resp := &http.Response{
			Status: "200 OK", StatusCode: http.StatusOK, Header: http.Header{}, ContentLength: bodyBytes,
			Body: io.NopCloser(bytes.NewReader(page.body()[:bodyBytes])),
		}
		page.setResponseHeader(resp.Header)
		resp.Header.Set("Content-Length", strconv.Itoa(bodyBytes))
		asked := &history.Asked{HTTP: req, URL: page.url(), Site: http1.site, Route: "filler"}
		answer := filler.Save(history.NewRequest(asked), resp)
		_, _ = io.Copy(io.Discard, resp.Body) // neither side fails
		answer.End()
	}
	if warnings := filler.TakeWarnings(); len(warnings) > 0 {
		return errors.New(warnings[0])
	}
	return nil
}

// withWorker calls measure with a new worker that has no run yet.
func withWorker[T any](ctx context.Context, r round, measure measurement[T]) (T, error) {
	results, err := compare(ctx, r, measure, awaitingRuns(egressfleetIntercepting()))
	return results[0], err
}

// inTurn returns the handlings in another order for each round.
func inTurn(r round) []handling {
	all := []handling{forwarding, saving, replaying}
	first := r.iteration % len(all)
	return append(all[first:], all[:first]...)
}

// ResumeAnswers measures "egressfleet run --resume" with small pages. The size is the number of answers in the history.
func ResumeAnswers() runner.Part {
	const perAnswer = "µs/answer"
	return runner.Part{
		Name:        "resume-answers",
		Description: "The worker's cost to save and replay small pages, and to open their history.",
		Size:        1_000_000,
		ShortSize:   1000,
		Figures: []runner.Figure{
			{Name: replayStored, Unit: perAnswer, Limit: runner.RatioAtMost(0.5)},
			{Name: replayCompressed, Unit: perAnswer, Limit: runner.RatioAtMost(0.5)},
			{Name: saveStored, Unit: perAnswer, Limit: runner.RatioAtMost(1.5)},
			{Name: saveCompressed, Unit: perAnswer},
			{Name: openTime, Unit: "s", Limit: runner.AtMost(2)},
			{Name: openCPU, Unit: "s"},
			{Name: openMemory, Unit: "MiB", Limit: runner.AtMost(100), Always: true},
		},
		Open: func(ctx context.Context, c runner.Config) (runner.Fixture, error) {
			h, err := newCrawlHistory()
			if err != nil {
				return runner.Fixture{}, err
			}
			shop := &savedShop{crawlHistory: h, round: round{name: "resume", size: c.Size, short: c.Short}}
			if err := shop.fill(ctx); err != nil {
				return runner.Fixture{}, errors.Join(err, h.close())
			}
			return runner.Fixture{Run: shop.measure, Close: h.close}, nil
		},
	}
}

// savedShop is a history with as many answers as its round's size.
type savedShop struct {
	*crawlHistory
	round      round
	savedPages int // of each coding, numbered from 0; the other answers are filler
	savedRuns  int
}

func (s *savedShop) fill(ctx context.Context) error {
	codings := []coding{gzipped, identity}
	s.savedPages = max(min(s.round.size/len(codings), measuredPages), 1)
	if err := s.addFiller(s.round.size - s.savedPages*len(codings)); err != nil {
		return err
	}
	for _, c := range codings {
		_, err := withWorker(ctx, s.round.named("fill"), func(ctx context.Context, b *testbed) (time.Duration, error) {
			return s.crawl(ctx, b, saving, shopPage{coding: c}, s.savedPages)
		})
		if err != nil {
			return err
		}
	}
	s.savedRuns = s.runs
	return nil
}

func (s *savedShop) measure(ctx context.Context, iteration int) (runner.Samples, error) {
	s.round.iteration = iteration
	cpu := map[coding]map[handling]float64{gzipped: {}, identity: {}}
	for c := range cpu {
		for _, how := range inTurn(s.round) {
			micros, err := withWorker(ctx, s.round.named(string(how)+"-"+string(c)), s.cpuPerPage(how, c))
			if err := errors.Join(err, s.keepRuns(s.savedRuns)); err != nil {
				return nil, fmt.Errorf("%s %s: %w", how, c, err)
			}
			cpu[c][how] = micros
		}
	}

	without, err := withWorker(ctx, s.round.named("no-history"), s.costToAttach(forwarding))
	if err != nil {
		return nil, err
	}
	with, err := withWorker(ctx, s.round.named("open"), s.costToAttach(replaying))
	if err := errors.Join(err, s.keepRuns(s.savedRuns)); err != nil {
		return nil, err
	}

	return runner.Samples{
		replayStored:     {Value: cpu[gzipped][replaying], Baseline: cpu[gzipped][forwarding]},
		replayCompressed: {Value: cpu[identity][replaying], Baseline: cpu[identity][forwarding]},
		saveStored:       {Value: cpu[gzipped][saving], Baseline: cpu[gzipped][forwarding]},
		saveCompressed:   {Value: cpu[identity][saving], Baseline: cpu[identity][forwarding]},
		openTime:         {Value: with.time.Seconds()},
		openCPU:          {Value: with.cpu.Seconds()},
		openMemory:       {Value: with.growthMiB - without.growthMiB},
	}, nil
}

// cpuPerPage returns microseconds. A run gets each saved answer once, so a small history is replayed by several.
func (s *savedShop) cpuPerPage(how handling, c coding) measurement[float64] {
	return func(ctx context.Context, b *testbed) (float64, error) {
		wanted := scaled(s.round, measuredPages)
		first := shopPage{coding: c, number: s.savedPages}
		perRun := wanted
		if how == replaying {
			first.number = 0
			perRun = s.savedPages
		}

		var total time.Duration
		pages := 0
		for pages < wanted {
			cpu, err := s.crawl(ctx, b, how, first, perRun)
			if err != nil {
				return 0, err
			}
			total += cpu
			pages += perRun
		}
		return float64(total.Microseconds()) / float64(pages), nil
	}
}

// crawl fetches count pages in a new run. It returns the worker's CPU time, without that for the start of the run.
func (s *savedShop) crawl(
	ctx context.Context, b *testbed, how handling, first shopPage, count int,
) (time.Duration, error) {
	if err := s.attach(ctx, b, how); err != nil {
		return 0, err
	}
	conns := make([]httpsConnection, clients)
	for i := range conns {
		conn, err := http1.connect(ctx, b.interceptingProxy(), b.roots, httpsPort)
		if err != nil {
			return 0, err
		}
		defer conn.Close()
		conns[i] = conn
	}

	var taken atomic.Int64
	spent, err := b.costOf(func() error {
		_, err := repeat(ctx, clients, 0, func(client int, buffer []byte) error {
			for {
				next := int(taken.Add(1)) - 1
				if next >= count {
					return nil
				}
				page := shopPage{coding: first.coding, number: first.number + next}
				if err := conns[client].fetchPage(page, how == replaying, buffer); err != nil {
					return err
				}
			}
		})
		return err
	})
	return spent.cpu, err
}

func (s *savedShop) costToAttach(how handling) measurement[cost] {
	return func(ctx context.Context, b *testbed) (cost, error) {
		return b.costOf(func() error { return s.attach(ctx, b, how) })
	}
}

// cost is what a subject has needed for something.
type cost struct {
	time, cpu time.Duration
	growthMiB float64 // by which its peak RSS exceeds its RSS before
}

func (b *testbed) costOf(do func() error) (cost, error) {
	before, err := usage.Of(b.pid)
	if err != nil {
		return cost{}, err
	}
	start := time.Now()
	if err := do(); err != nil {
		return cost{}, err
	}
	elapsed := time.Since(start)
	after, err := usage.Of(b.pid)
	return cost{
		time:      elapsed,
		cpu:       after.CPU() - before.CPU(),
		growthMiB: float64(after.PeakRSS-before.RSS) / mebibyte,
	}, err
}

// ResumeFile measures "egressfleet run --resume" with one file that cannot be compressed. The size is in MiB.
func ResumeFile() runner.Part {
	const size, shortSize = 1024, 16
	streams := runner.AtMost(16) // as for a download without a history
	part := newPart("file", "The worker's cost to save and replay one large file.", size, []runner.Figure{
		{Name: "time to replay against forwarding", Unit: "s"},
		{Name: "CPU to replay against forwarding", Unit: "s", Limit: runner.RatioAtMost(0.5)},
		{Name: "RSS growth in replaying", Unit: "MiB", Limit: streams},
		{Name: "time with saving against forwarding", Unit: "s"},
		{Name: "CPU with saving against forwarding", Unit: "s", Limit: runner.RatioAtMost(1.5)},
		{Name: "RSS growth in saving", Unit: "MiB", Limit: streams},
	}, func(ctx context.Context, r round) (samples []runner.Sample, err error) {
		h, err := newCrawlHistory()
		if err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, h.close()) }()

		order := []handling{forwarding, saving, replaying}
		if r.iteration%2 == 1 {
			order = []handling{saving, replaying, forwarding}
		}
		costs := map[handling]cost{}
		for _, how := range order {
			costs[how], err = withWorker(ctx, r.named(string(how)), h.costOfFile(how, r.size*mebibyte/chunkBytes))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", how, err)
			}
		}

		for _, how := range []handling{replaying, saving} {
			samples = append(samples,
				runner.Sample{Value: costs[how].time.Seconds(), Baseline: costs[forwarding].time.Seconds()},
				runner.Sample{Value: costs[how].cpu.Seconds(), Baseline: costs[forwarding].cpu.Seconds()},
				runner.Sample{Value: costs[how].growthMiB})
		}
		return samples, nil
	})
	part.Name = "resume-file"
	part.ShortSize = shortSize
	return part
}

func (h *crawlHistory) costOfFile(how handling, chunks int) measurement[cost] {
	return func(ctx context.Context, b *testbed) (cost, error) {
		if err := h.attach(ctx, b, how); err != nil {
			return cost{}, err
		}
		conn, err := http1.connect(ctx, b.interceptingProxy(), b.roots, httpsPort)
		if err != nil {
			return cost{}, err
		}
		defer conn.Close()
		buffer := make([]byte, chunkBytes)
		if err := conn.fetch(idleBytes, buffer); err != nil { // which pages the code in
			return cost{}, err
		}
		return b.costOf(func() error { return conn.fetchFile(chunks, how == replaying, buffer) })
	}
}
