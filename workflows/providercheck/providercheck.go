// Package providercheck implements the workflow that checks whether each provider's backend is
// usable, and logs changes since the previous run.
package providercheck

import (
	"fmt"
	"strings"
	"time"

	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities"
	providercheckact "github.com/egressfleet/egressfleet/activities/providercheck"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
)

// Names stored in Temporal, which must not change.
const (
	WorkflowType = "ProviderCheck"
	// Schedule is the schedule's ID and the prefix of its workflow IDs.
	Schedule = "provider-check"
)

const (
	// Interval is the default time between runs.
	Interval = 2 * time.Minute
	// Within is the timeout of one run.
	Within = 2 * time.Minute

	attemptTimeout = 45 * time.Second
	totalTimeout   = 90 * time.Second
)

// Input is the workflow's input. Providers defaults to all.
type Input struct {
	Providers []string `json:"providers,omitempty"`
}

// Result holds the status of every checked provider.
type Result struct {
	At          time.Time                 `json:"at"`
	Providers   []providercheckact.Result `json:"providers"`
	Transitions []Transition              `json:"transitions,omitempty"`
}

// Transition is a change in a target's reason since the previous run.
type Transition struct {
	Provider string `json:"provider"`
	Target   string `json:"target"`
	From     string `json:"from,omitempty"` // empty for a new target
	To       string `json:"to,omitempty"`   // empty for a removed target
	Message  string `json:"message,omitempty"`
}

var acts *providercheckact.Activities // nil: only the method names are used

// Run checks every provider once.
func Run(ctx workflow.Context, in Input) (Result, error) {
	ctx = workflow.WithActivityOptions(ctx, workflow.ActivityOptions{
		// No heartbeat timeout: the activity limits its own duration, and one hung provider must
		// not discard the others' results.
		StartToCloseTimeout: attemptTimeout, ScheduleToCloseTimeout: totalTimeout, Summary: "check every provider",
		Priority: temporal.Priority{PriorityKey: activities.PriorityRead},
	})
	r := Result{}
	if err := workflow.ExecuteActivity(ctx, acts.CheckProviders, in.Providers).Get(ctx, &r.Providers); err != nil {
		return r, err
	}
	r.At = workflow.Now(ctx)
	var before Result
	if workflow.HasLastCompletionResult(ctx) && workflow.GetLastCompletionResult(ctx, &before) == nil {
		r.Transitions = transitions(before.Providers, r.Providers)
	}
	for _, t := range r.Transitions {
		workflow.GetLogger(ctx).Info("a provider's target changed", "provider", t.Provider, "target", t.Target,
			"from", t.From, "to", t.To, "message", t.Message)
	}
	workflow.SetCurrentDetails(ctx, r.Markdown())
	return r, nil
}

// transitions returns the changes in the order of after, followed by the removed targets.
func transitions(before, after []providercheckact.Result) (out []Transition) {
	previous, order := reasons(before)
	current, _ := reasons(after)
	for _, h := range after {
		for _, t := range h.Targets {
			key := [2]string{h.Provider, t.Target}
			if from := previous[key]; from != t.Reason {
				out = append(out, Transition{h.Provider, t.Target, from, t.Reason, t.Message})
			}
		}
	}
	for _, key := range order {
		if _, ok := current[key]; !ok {
			out = append(out, Transition{Provider: key[0], Target: key[1], From: previous[key]})
		}
	}
	return out
}

func reasons(results []providercheckact.Result) (byTarget map[[2]string]string, order [][2]string) {
	byTarget = map[[2]string]string{}
	for _, h := range results {
		for _, t := range h.Targets {
			key := [2]string{h.Provider, t.Target}
			byTarget[key], order = t.Reason, append(order, key)
		}
	}
	return byTarget, order
}

// Markdown renders the result for the Temporal UI.
func (r Result) Markdown() string {
	var b strings.Builder
	for _, h := range r.Providers {
		if !h.Supported {
			fmt.Fprintf(&b, "- %s has no check\n", h.Provider)
		}
		for _, t := range h.Targets {
			fmt.Fprintf(&b, "- %s, %s: %s (%s) %s\n",
				h.Provider, plaintext.CodeSpan(t.Target), readyLabel(t), t.Reason, plaintext.CodeSpan(t.Message))
		}
	}
	return b.String()
}

func readyLabel(t providers.TargetStatus) string {
	if t.Ready {
		return "ready"
	}
	return "**not ready**"
}
