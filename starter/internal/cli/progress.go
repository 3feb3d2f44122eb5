package cli

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

const (
	// progressDelay is how long a command runs before progress is shown.
	progressDelay = 2 * time.Second
	// progressTick is the redraw interval on a terminal.
	progressTick = time.Second
	// Without a terminal, a changed message is printed at most every changeInterval, and an
	// unchanged one every repeatInterval.
	changeInterval = 5 * time.Second
	repeatInterval = 30 * time.Second
)

// progress reports on stderr what a slow command is waiting for.
type progress struct {
	out    io.Writer
	screen func() terminal.Screen

	mu      sync.Mutex
	message string
	drawn   bool // the progress line is on the terminal
	start   time.Time
	last    progressLine
}

// progressLine is a message and the time it was printed.
type progressLine struct {
	message string
	at      time.Time
}

// startProgress reports progress until stop is called.
func (a *app) startProgress(first string) (stop func()) {
	p := &a.progress
	p.mu.Lock()
	p.message = first
	p.start = a.Now()
	p.last = progressLine{}
	p.mu.Unlock()
	ticks, stopTicker := a.Every(progressTick)
	done, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case now := <-ticks:
				p.tick(now)
			case <-done:
				return
			}
		}
	}()
	return func() {
		close(done)
		<-stopped
		stopTicker()
		p.clearAndRun(func() {})
	}
}

// setProgress replaces the progress message. An empty message suspends reporting.
func (a *app) setProgress(format string, args ...any) {
	a.progress.mu.Lock()
	defer a.progress.mu.Unlock()
	if a.progress.message == "" {
		a.progress.start = a.Now()
	}
	a.progress.message = terminal.Clean(fmt.Sprintf(format, args...))
}

// clearAndRun erases the progress line and calls write, so that their output does not mix.
func (p *progress) clearAndRun(write func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.drawn {
		_, _ = io.WriteString(p.out, terminal.Erase)
		p.drawn = false
	}
	write()
}

func (p *progress) tick(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var screen terminal.Screen
	if p.screen != nil {
		screen = p.screen()
	}
	if p.message == "" {
		return
	}
	waited := now.Sub(p.start)
	text := fmt.Sprintf("%s (%s)", p.message, waited.Round(time.Second))
	switch {
	case screen.Width > 0 && waited >= progressDelay:
		_, _ = io.WriteString(p.out, terminal.Erase+screen.Cut(text))
		p.drawn = true
	case screen.Width == 0 && p.last.due(p.message, waited, now):
		_, _ = io.WriteString(p.out, text+"\n")
		p.last = progressLine{p.message, now}
	}
}

// due reports whether message should be printed after l when stderr is not a terminal.
func (l progressLine) due(message string, waited time.Duration, now time.Time) bool {
	switch {
	case waited < progressDelay:
		return false
	case l.at.IsZero():
		return true
	case l.message != message:
		return now.Sub(l.at) >= changeInterval
	default:
		return now.Sub(l.at) >= repeatInterval
	}
}
