package proxy

import (
	"time"

	"go.temporal.io/sdk/workflow"
)

// alarm is a resettable timer that runs during a wait.
type alarm struct {
	until  time.Time
	timer  workflow.Future
	cancel workflow.CancelFunc
}

// set reschedules the alarm, or stops it if until is zero. The Web UI shows the summary.
func (a *alarm) set(ctx workflow.Context, summary string, until time.Time) {
	if a.cancel != nil {
		a.cancel()
	}
	*a = alarm{until: until}
	if until.IsZero() {
		return
	}
	var timerCtx workflow.Context
	timerCtx, a.cancel = workflow.WithCancel(ctx)
	// A zero timer would record no event.
	remaining := max(until.Sub(workflow.Now(ctx)), time.Second)
	a.timer = workflow.NewTimerWithOptions(timerCtx, remaining, workflow.TimerOptions{Summary: summary})
}

// firedFor reports whether the alarm fired for the given time, which a message in the same
// workflow task may have changed.
func (a *alarm) firedFor(until time.Time) bool { return a.fired() && a.until.Equal(until) }

func (a *alarm) fired() bool { return a.timer != nil && a.timer.IsReady() }
