package fleetview

import (
	"time"

	"github.com/egressfleet/egressfleet/internal/feedback"
)

// Clock abstracts time for tests.
type Clock = feedback.Clock

// SystemClock is the real Clock.
type SystemClock struct{}

// Now returns the current time.
func (SystemClock) Now() time.Time { return time.Now() }

// Ticker starts a time.Ticker.
func (SystemClock) Ticker(period time.Duration) (ticks <-chan time.Time, stop func()) {
	ticker := time.NewTicker(period)
	return ticker.C, ticker.Stop
}
