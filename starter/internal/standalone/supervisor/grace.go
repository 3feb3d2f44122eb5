package supervisor

import (
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const (
	// activityGrace is how long a stopping worker lets its activities run. That begins once its gateway has drained.
	activityGrace = time.Minute
	// usualGrace is allowed without a record. It is the default of gateway.shutdownGrace.
	usualGrace = 30 * time.Second
	// exitMargin is for what follows, such as saving the gateway's state.
	exitMargin = 10 * time.Second
	// maxGrace keeps sums of timeouts from overflowing.
	maxGrace = 365 * 24 * time.Hour
)

func stopTimeout(shutdownGrace time.Duration) time.Duration {
	return max(usualGrace, min(shutdownGrace, maxGrace)) + activityGrace + exitMargin
}

// WorkerStopTimeout returns how long a worker that another process has started on state may take to exit. configured is
// gateway.shutdownGrace as the settings have it now, or zero. It matters if the state directory has been removed.
func WorkerStopTimeout(state *statedir.Dir, configured time.Duration) time.Duration {
	text, _ := limitfile.Read(state.Path(statedir.GraceFile), statedir.MaxFileBytes) // usually there is none
	stored, _ := time.ParseDuration(string(text))
	return stopTimeout(max(stored, configured))
}

// longestGrace is the longest gateway.shutdownGrace that a worker of this run has had. It is safe for concurrent use.
//
// The settings file cannot tell how long the workers need. A replaced worker keeps its old value, the file may have
// become invalid, and "egressfleet down" may have other variables than "up". Waiting too long costs little, because it
// delays only the kill of a worker that is stuck.
type longestGrace struct {
	mu    sync.Mutex
	value time.Duration
}

// note takes the settings with which w starts, or that it has reloaded. Nil stands for those in its file.
func (g *longestGrace) note(state *statedir.Dir, w Worker, text []byte) {
	sources := config.Sources{File: w.SettingsFile, Environ: w.Environ}
	if text == nil {
		text, _ = sources.ReadFile() // the worker reports the error
	}
	version, _ := sources.Parse(text) // a later release may have settings that are unknown here
	grace := version.Gateway.ShutdownGrace

	g.mu.Lock()
	defer g.mu.Unlock()
	if grace <= max(g.value, usualGrace) {
		return
	}
	g.value = grace
	// Without the file, "down" may give up too early. It then keeps its records, and can be repeated.
	_ = atomicfile.Write(state.Path(statedir.GraceFile), []byte(grace.String()), statedir.FileMode)
}

func (g *longestGrace) stopTimeout() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return stopTimeout(g.value)
}
