package config

import (
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/internal/document"
)

// Feedback is the policy for client reports. The api role sends it with each batch.
type Feedback struct {
	BanFor    time.Duration // how long an exit IP is excluded for a domain
	Window    time.Duration // how long a report counts against a proxy
	ReplaceAt int           // number of banning domains that triggers replacement; 0 disables
	HoldAt    int           // number of slow domains that triggers a hold; 0 disables
	HoldFor   time.Duration
	Budget    int // holds and replacements per provider per hour
	Floor     int // percent of a provider's proxies that stay usable
}

// These limits bound the state of the feedback workflow.
const (
	maxBan              = 7 * 24 * time.Hour
	maxWindow           = 24 * time.Hour
	maxThreshold        = 32
	maxBudget           = 60
	minFeedbackDuration = time.Minute
)

func feedbackSettings() []setting {
	return []setting{
		{
			"feedback.banFor", "feedback-ban-for", "1h", "how long an exit IP is excluded for a domain that " +
				"banned it; 1m to 168h",
			func(c *Config, v string) error { return setFeedbackDuration(&c.Feedback.BanFor, v, maxBan) },
		},
		{
			"feedback.budget", "feedback-budget", "6", "maximum holds and replacements per provider per hour " +
				"caused by feedback; 0 to 60",
			func(c *Config, v string) error { return setUpTo(&c.Feedback.Budget, v, maxBudget) },
		},
		{
			"feedback.floor", "feedback-floor", "80", "percentage of a provider's proxies (at least one) that feedback " +
				"must leave usable; 0 to 100",
			func(c *Config, v string) error { return setUpTo(&c.Feedback.Floor, v, 100) },
		},
		{
			"feedback.holdAt", "feedback-hold-at", "5", "hold a proxy reported as slow or timing out on this many " +
				"domains; 0 disables, at most 32",
			func(c *Config, v string) error { return setUpTo(&c.Feedback.HoldAt, v, maxThreshold) },
		},
		{
			"feedback.holdFor", "feedback-hold-for", "5m", "duration of a feedback hold; 1m to 24h",
			func(c *Config, v string) error { return setFeedbackDuration(&c.Feedback.HoldFor, v, maxWindow) },
		},
		{
			"feedback.replaceAt", "feedback-replace-at", "5", "replace a proxy with bans or captchas on this many " +
				"domains; 0 disables, at most 32",
			func(c *Config, v string) error { return setUpTo(&c.Feedback.ReplaceAt, v, maxThreshold) },
		},
		{
			"feedback.window", "feedback-window", "15m", "how long a report counts against a proxy; 1m to 24h",
			func(c *Config, v string) error { return setFeedbackDuration(&c.Feedback.Window, v, maxWindow) },
		},
	}
}

func setFeedbackDuration(dst *time.Duration, text string, upper time.Duration) error {
	d, ok := document.ParseDuration(text)
	if !ok || d < minFeedbackDuration || d > upper {
		return fmt.Errorf("%q is not a duration within %s to %s, such as 15m", text, minFeedbackDuration, upper)
	}
	*dst = d
	return nil
}
