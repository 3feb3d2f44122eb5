package cli

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

const watchInterval = 2 * time.Second

// phaseGone is shown for a proxy or Pool that has disappeared since the previous poll.
const phaseGone = "Gone"

// watcher polls proxies, Pools or statistics. It redraws a table on a terminal, and otherwise prints a line
// for each change.
type watcher[T any] struct {
	*app
	list  func(context.Context) ([]T, error)
	table func(view, []T) string
	key   func(T) string
	gone  func(T) T // returns the object with phaseGone; if it is nil, a pipe gets no such line
	last  watchState[T]
}

// watchState is the result of a poll.
type watchState[T any] struct {
	items   []T
	errText string
	drawn   bool
}

func (a *app) watchProxies(ctx context.Context, f Fleet, names []string, o getOptions) error {
	w := watcher[v1.Proxy]{
		app: a, table: proxyTable,
		list: func(ctx context.Context) ([]v1.Proxy, error) {
			if len(names) == 0 {
				return o.listProxies(ctx, f, a.namespace)
			}
			return getExisting(ctx, f.Get, a.namespace, names)
		},
		key: func(p v1.Proxy) string { return fullName(p.Metadata) },
		gone: func(p v1.Proxy) v1.Proxy {
			p.Status = v1.ProxyStatus{Phase: phaseGone}
			return p
		},
	}
	return w.run(ctx)
}

func (a *app) watchPools(ctx context.Context, f Fleet, names []string, o getOptions) error {
	var costs poolCosts
	w := watcher[v1.Pool]{
		app: a, table: func(v view, pools []v1.Pool) string { return costs.table(v, pools) },
		list: func(ctx context.Context) ([]v1.Pool, error) {
			costs = a.readPoolCosts(ctx, f)
			if len(names) == 0 {
				pools, err := f.ListPools(ctx, a.namespace)
				return o.selectPools(pools), err
			}
			return getExisting(ctx, f.GetPool, a.namespace, names)
		},
		key: func(p v1.Pool) string { return fullName(p.Metadata) },
		gone: func(p v1.Pool) v1.Pool {
			p.Status = v1.PoolStatus{Phase: phaseGone}
			return p
		},
	}
	return w.run(ctx)
}

// run polls until ctx is done.
func (w *watcher[T]) run(ctx context.Context) error {
	ticks, stop := w.Every(watchInterval)
	defer stop()
	for {
		err := w.poll(ctx)
		switch {
		case ctx.Err() != nil:
			return nil // Ctrl-C is the normal way to stop
		case err != nil:
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticks:
		}
	}
}

// poll reports an unavailable fleet once, and does not fail for it.
func (w *watcher[T]) poll(ctx context.Context) error {
	callCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	w.setProgress("refreshing")
	items, err := w.list(callCtx)
	w.setProgress("")
	prev, errText := w.last, ""
	switch {
	case err != nil && !isOutage(err):
		return err
	case err != nil:
		errText, items = oneLine(err.Error()), prev.items
	}
	w.last = watchState[T]{items: items, errText: errText, drawn: true}
	if v := w.view(); v.Width > 0 {
		return w.printRaw(renderFrame(v, w.table(v, items), errText, !prev.drawn))
	}
	if errText != "" && errText != prev.errText {
		w.warn("%s; retrying", errText)
		return nil
	}
	return w.print(w.changedLines(prev))
}

// isOutage reports whether Temporal or the API cannot be reached for now.
func isOutage(err error) bool {
	coded, ok := errors.AsType[codedError](err)
	codedAsUnavailable := ok && coded.code == exitUnavailable
	_, isPassing := errors.AsType[passingError](err)
	return errors.Is(err, fleet.ErrUnavailable) || codedAsUnavailable || isPassing
}

// renderFrame returns a table that overwrites the screen, truncated to its height.
func renderFrame(v view, text, errText string, first bool) string {
	lines := strings.SplitAfter(strings.TrimSuffix(text, "\n"), "\n")
	if maxLines := max(v.Height-3, 1); v.Height > 0 && len(lines) > maxLines {
		lines = append(lines[:maxLines], fmt.Sprintf("and %d more", len(lines)-maxLines))
	}
	text = strings.Join(lines, "") + "\n\n" + v.Cut("every "+watchInterval.String()+"; Ctrl-C to stop") + "\n"
	if errText != "" {
		text = strings.TrimSuffix(text, "\n") + "\n" + v.Cut(errText) + "\n"
	}
	start := terminal.Home
	if first {
		start = terminal.Blank
	}
	return start + strings.ReplaceAll(text, "\n", terminal.EndOfLine+"\n") + terminal.Rest
}

// changedLines renders the objects that have changed since prev. Only the first output has a
// header.
func (w *watcher[T]) changedLines(prev watchState[T]) string {
	before := map[string]T{}
	for _, item := range prev.items {
		before[w.key(item)] = item
	}
	var changed []T
	for _, item := range w.last.items {
		if old, ok := before[w.key(item)]; !ok || !reflect.DeepEqual(old, item) {
			changed = append(changed, item)
		}
		delete(before, w.key(item))
	}
	for _, item := range prev.items { // range over the slice for a stable order
		if _, gone := before[w.key(item)]; gone && w.gone != nil {
			changed = append(changed, w.gone(item))
		}
	}
	text := w.table(w.view(), changed)
	switch {
	case !prev.drawn:
		return text
	case len(changed) == 0:
		return ""
	}
	_, rows, _ := strings.Cut(text, "\n")
	return rows
}
