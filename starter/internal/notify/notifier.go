package notify

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/config"
)

const (
	// sendInterval is the least time between two messages, and between two pings.
	sendInterval = time.Minute
	// longestPause limits a Retry-After, in case it is a mistake.
	longestPause = time.Hour
	// maxPending bounds the events that wait for a service that is down. More would not fit a message anyway.
	maxPending = 100
	// flushTimeout is how long the last message may delay a stop.
	flushTimeout = 3 * time.Second
)

// Notifier posts the events and the heartbeat of one fleet. It is safe for concurrent use.
type Notifier struct {
	client *http.Client
	wake   chan struct{}

	mu        sync.Mutex
	cfg       config.Config
	tracker   Tracker
	pending   []Event
	dropped   int  // events beyond maxPending
	works     bool // as of the latest update
	messages  channel
	heartbeat channel
}

// channel is the state of one of the two URLs.
type channel struct {
	target    config.Secret // of the latest attempt
	notBefore time.Time
	// failure is that of the latest attempt, and failingSince is when the failures began.
	failure      *Error
	failingSince time.Time
}

// New returns a Notifier, which posts nothing before Run.
func New() *Notifier { return &Notifier{client: newClient(), wake: make(chan struct{}, 1)} }

// Update takes the current settings and problems. complete is false unless the fleet has just been read from Temporal.
// It does not block.
func (n *Notifier) Update(cfg config.Config, problems []v1.FleetProblem, complete bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cfg = cfg
	n.works = complete && !slices.ContainsFunc(problems, stopsTheFleet)
	// Once a message gets through, the news that none did is out of date.
	problems = slices.DeleteFunc(slices.Clone(problems), func(p v1.FleetProblem) bool {
		return p.Key == messagesKey
	})
	delays := Delays{Begin: cfg.Notify.After, End: min(cfg.Notify.After, sendInterval)}
	events := n.tracker.Update(problems, complete, time.Now(), delays)
	if cfg.Notify.URL.IsSet() && len(events) > 0 {
		room := min(maxPending-len(n.pending), len(events))
		n.pending = append(n.pending, events[:room]...)
		n.dropped += len(events) - room
		n.messages.allowRetry()
	}
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// stopsTheFleet leaves out the trouble of one site or one token, which a broad crawl always has.
func stopsTheFleet(p v1.FleetProblem) bool {
	if status.IsProgress(p) {
		return true
	}
	scope := status.ScopeOf(p)
	return p.Severity == v1.SeverityCritical && scope != status.OfSite && scope != status.OfToken
}

// Run posts what is due after each Update, until ctx is done. It then tries once more to send the pending events.
func (n *Notifier) Run(ctx context.Context) {
	for {
		select {
		case <-n.wake:
			var both sync.WaitGroup // so that a URL that hangs does not delay the other
			both.Go(func() { n.sendPending(ctx, false) })
			both.Go(func() { n.ping(ctx) })
			both.Wait()
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
			defer cancel()
			n.sendPending(last, true)
			return
		}
	}
}

func (n *Notifier) sendPending(ctx context.Context, isLast bool) {
	n.mu.Lock()
	cfg := n.cfg
	events := slices.Clone(n.pending)
	dropped := n.dropped
	if isLast && n.messages.failure == nil {
		n.messages.notBefore = time.Time{}
	}
	n.mu.Unlock()
	if len(events) == 0 {
		n.checkFile(&n.messages, cfg.Notify.URL)
		return
	}
	body := bodyOf(messageOf(cfg.Installation, events, dropped))
	if sent := n.attempt(ctx, &n.messages, cfg.Notify.URL, messageType, body); sent {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.pending = n.pending[len(events):]
		n.dropped -= dropped
	}
}

// checkFile reports a file that cannot be read before there is a message to lose.
func (n *Notifier) checkFile(c *channel, setting config.SecretURL) {
	_, err := setting.Read()
	n.mu.Lock()
	defer n.mu.Unlock()
	if err != nil {
		c.note(&Error{Cause: err.Error(), Fix: FileFix})
	} else {
		c.note(nil)
	}
}

func (n *Notifier) ping(ctx context.Context) {
	n.mu.Lock()
	cfg := n.cfg
	works := n.works
	n.heartbeat.allowRetry() // each ping is a new request
	n.mu.Unlock()
	if works || !cfg.Notify.Heartbeat.IsSet() {
		n.attempt(ctx, &n.heartbeat, cfg.Notify.Heartbeat, heartbeatType, heartbeatOf(cfg.Installation, time.Now()))
	}
}

// attempt posts body if that is due.
func (n *Notifier) attempt(
	ctx context.Context, c *channel, setting config.SecretURL, contentType string, body []byte,
) (sent bool) {
	target, err := setting.Read()
	if err != nil || target == "" {
		n.checkFile(c, setting)
		return false
	}
	start := time.Now()
	n.mu.Lock()
	isDue := c.isDue(target, start)
	n.mu.Unlock()
	if !isDue {
		return false
	}

	f := post(ctx, n.client, target, contentType, body)
	if f != nil && ctx.Err() != nil {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	c.target = target
	// Updates come at intervals that divide a minute, and some of them a moment early.
	c.notBefore = start.Add(sendInterval - time.Second)
	if f != nil {
		c.notBefore = timing.Latest(c.notBefore, time.Now().Add(min(f.retryAfter, longestPause)))
		f.Cause = setting.Key + ": " + f.Cause
	}
	c.note(f)
	return f == nil
}

func (c *channel) isDue(target config.Secret, now time.Time) bool {
	if target != c.target {
		return true
	}
	isRefused := c.failure != nil && c.failure.isFinal
	return !isRefused && !now.Before(c.notBefore)
}

// allowRetry lets a URL that has refused one request be asked with another.
func (c *channel) allowRetry() {
	if c.failure != nil {
		c.failure.isFinal = false
	}
}

func (c *channel) note(f *Error) {
	if c.failure == nil {
		c.failingSince = time.Now()
	}
	c.failure = f
}

const messagesKey = v1.ProblemNotifyFailing + "/url"

// Problems describes the URLs that fail.
func (n *Notifier) Problems() (problems []v1.FleetProblem) {
	n.mu.Lock()
	defer n.mu.Unlock()
	add := func(c channel, key, summary string) {
		if c.failure != nil {
			problems = append(problems, v1.FleetProblem{
				Severity: v1.SeverityWarning, Kind: v1.ProblemNotifyFailing, Summary: summary, Since: c.failingSince,
				Key: key, Cause: c.failure.Cause + ".",
				Next: "To fix it, " + c.failure.Fix + `. "egressfleet doctor --notify" tests it. ` +
					`An edit of the settings needs "egressfleet restart".`,
			})
		}
	}
	add(n.messages, messagesKey, "Messages cannot be sent to notify.url")
	add(n.heartbeat, status.Key(v1.ProblemNotifyFailing, "heartbeat"), "The heartbeat cannot be sent to notify.heartbeat")
	return problems
}
