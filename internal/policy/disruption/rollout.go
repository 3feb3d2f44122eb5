package disruption

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"
)

const (
	// minUnready keeps a single stuck proxy from pausing a rollout.
	minUnready = 2
	// reorderInterval is how long the order of a rollout stays the same.
	reorderInterval = 10 * time.Minute
)

// Target is a member that takes part in a rollout.
type Target struct {
	Member
	// Rollout names the change, such as a secret. Each rollout pauses on its own.
	Rollout string
	// Updated is true if the member's last create used the change.
	Updated bool
}

// Step is the decision about one outdated member.
type Step struct {
	Key string
	// Deferred is why the member has to wait; empty if it may be replaced now.
	Deferred string
}

// Roll decides which outdated targets to replace now, and takes their slots.
//
// Slots time out, so the budget alone would let a bad change through slowly. A rollout
// therefore also pauses, without a timeout, while too many of its members are not ready.
// Members that are out of service are never deferred: the change may be their repair.
//
// A member of several rollouts gets one step. A replacement applies all of its changes, so it
// waits if any of them is paused.
func (b *Budget) Roll(targets []Target, now time.Time) []Step {
	outdated, unready := partition(targets)
	rollouts := map[string][]string{}
	for _, t := range outdated {
		rollouts[t.Key] = append(rollouts[t.Key], t.Rollout)
	}
	shuffle(outdated, now) // makes the targets of a member adjacent
	outdated = slices.CompactFunc(outdated, func(a, b Target) bool { return a.Key == b.Key })
	steps := make([]Step, len(outdated))
	for i, t := range outdated {
		steps[i].Key = t.Key
		worst := slices.MaxFunc(rollouts[t.Key], func(a, b string) int { return len(unready[a]) - len(unready[b]) })
		switch waiting := unready[worst]; {
		case t.State == Down, t.State == Unstarted:
		case t.State == Frozen:
			steps[i].Deferred = "the proxy is waiting for its provider or secret"
		case !b.Allows(t.Key):
			steps[i].Deferred = fmt.Sprintf("the disruption budget of %d is in use", b.slots)
		case len(waiting) >= max(b.slots, minUnready):
			steps[i].Deferred = fmt.Sprintf("%d updated proxies are not ready, such as %s", len(waiting), waiting[0])
		default:
			b.Take(t.Key)
			for _, rollout := range rollouts[t.Key] {
				unready[rollout] = append(unready[rollout], t.Key)
			}
		}
	}
	return steps
}

// partition returns the targets that still need their change and, by rollout, the keys of
// those that got it and are not known to work.
func partition(targets []Target) (outdated []Target, unready map[string][]string) {
	unready = map[string][]string{}
	for _, t := range targets {
		switch {
		case t.State == Deleting:
		case t.State == Replacing, t.Updated && (t.State == Down || t.State == Unprobed):
			unready[t.Rollout] = append(unready[t.Rollout], t.Key)
		case !t.Updated:
			outdated = append(outdated, t)
		}
	}
	return outdated, unready
}

// shuffle orders targets by a hash of their key and the current interval. Retries and
// concurrent callers thus pick the same members, while a member that ignores its turn
// does not stay first.
func shuffle(targets []Target, now time.Time) {
	rank := make(map[string][]byte, len(targets))
	for _, t := range targets {
		sum := sha256.Sum256(fmt.Appendf(nil, "%d %s", now.Truncate(reorderInterval).Unix(), t.Key))
		rank[t.Key] = sum[:]
	}
	slices.SortFunc(targets, func(a, b Target) int { return bytes.Compare(rank[a.Key], rank[b.Key]) })
}
