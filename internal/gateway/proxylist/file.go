package proxylist

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/reload"
)

const (
	// maxFileBytes allows 100,000 lines of over 300 bytes.
	maxFileBytes = 32 << 20
	// largeList is the number of logins whose IDs take about two seconds to derive.
	largeList = 10_000
)

// errNotDue means that a source has nothing to report yet.
var errNotDue = errors.New("the list is not due to be read")

// Options configures Open and OpenURL. The zero value is valid.
type Options struct {
	Scheme string // for lines without one; the default is http
	Format string // a layout such as host:port:user:password; the default, auto, detects it for each line
	Logger *slog.Logger
	// MayStartEmpty makes Open treat an unusable file as a failed reload.
	MayStartEmpty bool
}

// source is where a list comes from.
type source interface {
	// load returns the next version of the list, or nil if the previous one is still valid.
	// entries is the size of the list in use.
	load(ctx context.Context, p parser, entries int) (*list, error)
}

// File is a list file, on disk or at a URL, with its last valid entries. It is safe for concurrent use.
type File struct {
	parser parser
	log    *slog.Logger
	state  atomic.Pointer[state]

	mu      sync.Mutex // serializes reloads
	source  source
	pending *list // a version that is parsed, but not fully in use yet
}

// state is the immutable result of a reload.
type state struct {
	entries []Entry
	skipped int
	loaded  bool      // entries is a whole list
	validAt time.Time // when the source last held entries, or the start
	failure string    // why the latest reload failed, if it did

	restrictions *sync.Map // *access.Grant to restriction, for these entries
}

func newFile(from source, opts Options, attr slog.Attr) (*File, error) {
	p, err := newParser(opts)
	if err != nil {
		return nil, err
	}
	f := &File{source: from, parser: p, log: cmp.Or(opts.Logger, slog.New(slog.DiscardHandler)).With(attr)}
	f.state.Store(&state{validAt: time.Now(), restrictions: new(sync.Map)})
	return f, nil
}

// Open loads a list from disk. It fails unless the file has at least one valid line.
func Open(path string, opts Options) (*File, error) {
	f, err := newFile(&diskSource{path: path}, opts, slog.String("file", path))
	if err != nil {
		return nil, err
	}
	if _, err := f.load(context.Background()); err != nil {
		if !opts.MayStartEmpty {
			return nil, fmt.Errorf("gateway.upstreamsFile: %s: %w", path, err)
		}
		f.recordFailure(err)
	}
	return f, nil
}

// Entries returns the entries in file order. The caller must not modify them.
func (f *File) Entries() []Entry { return f.state.Load().entries }

// Loaded reports whether Entries is a whole list. It is not before the first download succeeds. Nor
// is it when a large list has just been opened: Entries is then a sample, which the next Reload completes.
func (f *File) Loaded() bool { return f.state.Load().loaded }

// Reload reports whether Entries changed. Call it every second; the source decides when to read. It
// blocks while it downloads or derives IDs, until ctx is done. If the source is unreadable or has no
// valid line, the previous entries stay in effect.
func (f *File) Reload(ctx context.Context) (changed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	changed, err := f.load(ctx)
	isListsFault := err != nil && !errors.Is(err, errNotDue) && !reload.LacksDescriptors(err)
	if isListsFault && ctx.Err() == nil {
		f.recordFailure(err)
	}
	return changed
}

func (f *File) load(ctx context.Context) (changed bool, err error) {
	current := f.state.Load()
	if f.pending == nil {
		if f.pending, err = f.source.load(ctx, f.parser, len(current.entries)); err != nil {
			return false, err
		}
		if f.pending == nil {
			f.publish(*current, false)
			return false, nil
		}
		for _, bad := range f.pending.reported {
			f.log.Warn("skipping a line of the upstream list", slog.Int("line", bad.number),
				slog.String("error", bad.err.Error()))
		}
	}
	return f.applyPending(ctx, current)
}

func (f *File) applyPending(ctx context.Context, current *state) (changed bool, err error) {
	l := f.pending
	if len(current.entries) == 0 && l.logins() > largeList { // nothing serves meanwhile
		l = l.sample(largeList)
	}
	l.reuseIDs(current.entries)
	if err := l.deriveIDs(ctx, len(current.entries)); err != nil {
		return false, err
	}
	next := *current
	next.skipped = l.skipped
	next.loaded = l == f.pending
	if next.loaded {
		f.pending = nil
	}
	if changed = !slices.EqualFunc(l.entries, current.entries, Entry.equal); changed {
		next.entries = l.entries
		next.restrictions = new(sync.Map)
	}
	f.publish(next, changed)
	return changed, nil
}

func (f *File) publish(next state, changed bool) {
	switch {
	case !next.loaded:
		f.log.Info("serving a part of the upstream list while the rest loads", slog.Int("entries", len(next.entries)))
	case changed || next.failure != "":
		f.log.Info("loaded the upstream list", slog.Int("entries", len(next.entries)), slog.Int("skipped", next.skipped))
	}
	next.validAt, next.failure = time.Now(), ""
	f.state.Store(&next)
}

// Failure returns why the latest reload failed, or "".
func (f *File) Failure() string { return f.state.Load().failure }

// recordFailure logs err unless the previous reload failed in the same way.
func (f *File) recordFailure(err error) {
	next := *f.state.Load()
	if next.failure == err.Error() {
		return
	}
	next.failure = err.Error()
	f.state.Store(&next)
	if len(next.entries) == 0 {
		f.log.Error("cannot load the upstream list; retrying", slog.String("error", next.failure))
		return
	}
	f.log.Error("cannot reload the upstream list; keeping the previous list",
		slog.String("error", next.failure), slog.Int("entries", len(next.entries)),
		slog.String("age", time.Since(next.validAt).Round(time.Second).String()))
}
