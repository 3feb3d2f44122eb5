package cli

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/starter/terminal"
)

const watchInterval = 2 * time.Second

// phaseGone is shown for a proxy that has disappeared since the previous poll.
const phaseGone v1.Phase = "Gone"

// watch polls list until ctx is done. It redraws a table on a terminal, and otherwise prints a
// line for each changed proxy.
func (a *app) watch(ctx context.Context, list func(context.Context) ([]v1.Proxy, error)) error {
	ticks, stop := a.Every(watchInterval)
	defer stop()
	var w watchState
	for {
		err := a.watchOnce(ctx, &w, list)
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

// watchState is the result of the last poll.
type watchState struct {
	proxies []v1.Proxy
	errText string
	drawn   bool
}

// watchOnce polls once. An unavailable fleet is reported once and does not stop the watch.
func (a *app) watchOnce(ctx context.Context, w *watchState, list func(context.Context) ([]v1.Proxy, error)) error {
	callCtx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	a.setProgress("refreshing")
	proxies, err := list(callCtx)
	a.setProgress("")
	errText := ""
	switch {
	case err != nil && !errors.Is(err, fleet.ErrUnavailable):
		return err
	case err != nil:
		errText, proxies = oneLine(err.Error()), w.proxies
	}
	prev := *w
	*w = watchState{proxies: proxies, errText: errText, drawn: true}
	if v := a.view(); v.Width > 0 {
		return a.print(renderFrame(v, *w, !prev.drawn))
	}
	if errText != "" && errText != prev.errText {
		a.progress.clearAndRun(func() { _, err = fmt.Fprintf(a.Err, "starter: %s; retrying\n", errText) })
		return err
	}
	return a.print(changedLines(a.view(), prev, *w))
}

// renderFrame returns a table that overwrites the screen, truncated to its height.
func renderFrame(v view, w watchState, first bool) string {
	text := proxyTable(v, w.proxies)
	lines := strings.SplitAfter(strings.TrimSuffix(text, "\n"), "\n")
	if maxLines := max(v.Height-3, 1); v.Height > 0 && len(lines) > maxLines {
		lines = append(lines[:maxLines], fmt.Sprintf("and %d more", len(lines)-maxLines))
	}
	text = strings.Join(lines, "") + "\n\n" + v.Cut("every "+watchInterval.String()+"; Ctrl-C to stop") + "\n"
	if w.errText != "" {
		text = strings.TrimSuffix(text, "\n") + "\n" + v.Cut(w.errText) + "\n"
	}
	start := terminal.Home
	if first {
		start = terminal.Blank
	}
	return start + strings.ReplaceAll(text, "\n", terminal.EndOfLine+"\n") + terminal.Rest
}

// changedLines renders the proxies that differ between prev and next. Only the first output has
// a header.
func changedLines(v view, prev, next watchState) string {
	before := map[[2]string]v1.Proxy{}
	for _, p := range prev.proxies {
		before[[2]string{p.Metadata.Namespace, p.Metadata.Name}] = p
	}
	var changed []v1.Proxy
	for _, p := range next.proxies {
		key := [2]string{p.Metadata.Namespace, p.Metadata.Name}
		if old, ok := before[key]; !ok || !reflect.DeepEqual(old, p) {
			changed = append(changed, p)
		}
		delete(before, key)
	}
	for _, p := range prev.proxies { // range over the slice for a stable order
		if _, gone := before[[2]string{p.Metadata.Namespace, p.Metadata.Name}]; gone {
			p.Status = v1.ProxyStatus{Phase: phaseGone}
			changed = append(changed, p)
		}
	}
	switch {
	case !prev.drawn:
		return proxyTable(v, changed)
	case len(changed) == 0:
		return ""
	}
	_, rows, _ := strings.Cut(proxyTable(v, changed), "\n")
	return rows
}
