package pool

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/activities/members"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/planner"
)

// This file words the summaries that Temporal's Web UI shows beside the steps of a Pool. A replay does not
// compare summaries, so rewording one needs no new version. They quote no text from a user or a provider,
// because Temporal takes a summary for Markdown.

const (
	// maxSummary is the number of bytes that fit on a line of the Web UI. It also keeps an encrypted summary
	// below the 400 bytes of Temporal's limit.userMetadataSummarySize.
	maxSummary = 120
	// maxNames is how many members one clause names. The step's input or result has all the names.
	maxNames = 3
)

// clause says one thing about some members, whose names stand between its two texts.
type clause struct {
	before string
	names  []string
	after  string
}

// summary is a list of clauses, the most important first.
type summary []clause

// add adds a member to the clause with those texts, which it appends if there is none.
func (s *summary) add(before, name, after string) {
	i := slices.IndexFunc(*s, func(c clause) bool { return c.before == before && c.after == after })
	if i < 0 {
		i = len(*s)
		*s = append(*s, clause{before: before, after: after})
	}
	(*s)[i].names = append((*s)[i].names, name)
}

// note appends a clause that names no member.
func (s *summary) note(text string) { *s = append(*s, clause{before: text}) }

// text joins the clauses. To stay within maxSummary, it gives up names before it gives up reasons.
func (s summary) text(prefix string) string {
	var text string
	for limit := maxNames; limit >= 0; limit-- {
		var parts []string
		for _, c := range s {
			parts = append(parts, c.before+listNames(c.names, limit)+c.after)
		}
		text = prefix + strings.Join(parts, "; ")
		if len(text) <= maxSummary {
			return text
		}
	}
	return plaintext.Truncate(text, maxSummary-len("…"))
}

// listNames lists up to limit names, and counts the others.
func listNames(names []string, limit int) string {
	switch {
	case len(names) <= limit:
		return strings.Join(names, ", ")
	case limit > 0:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	case len(names) == 1:
		return "1 member"
	default:
		return fmt.Sprintf("%d members", len(names))
	}
}

// changeSummary says which members an activity creates, deletes and updates, and why.
func changeSummary(in members.ChangeInput, createReason string) string {
	var s summary
	for _, a := range in.Create {
		s.add("create ", a.Name, inParentheses(createReason))
	}
	for _, r := range in.Delete {
		reason := string(r.Cause)
		if in.Reason != "" {
			reason = "the Pool is being deleted"
		}
		s.add("delete ", r.Name, inParentheses(reason))
	}
	for _, a := range in.Apply {
		s.add("update ", a.Name, " (labels or settings changed)")
	}
	return s.text("")
}

func inParentheses(reason string) string {
	if reason == "" {
		return ""
	}
	return " (" + reason + ")"
}

// watchSummary says how many members are ready when a watch starts.
func watchSummary(status v1.PoolStatus) string {
	return fmt.Sprintf("poll the members (%d ready, %d wanted)", status.ReadyReplicas, status.DesiredReplicas)
}

// planSummary says what has happened since the last plan. It cannot tell the outcome, because the SDK takes a side
// effect's summary before it runs the function. The state must not include seen yet.
func planSummary(state *State, request string, seen members.WatchResult) string {
	var s summary
	if request != "" {
		s.note(describeRequest(request, state.replicas()))
	}

	known := make(map[string]planner.Observation, len(state.Planner.Members))
	for _, m := range state.Planner.Members {
		known[m.Name] = m.Observation
	}
	for _, report := range seen.Reports {
		s.add("", report.Name, " "+describeChange(known[report.Name], report.Observation))
	}
	for _, name := range seen.Gone {
		s.add("", name, " gone")
	}

	// The first reading of the bans or the secrets is not a change.
	knownBans := state.Planner.Bans.Digest
	if seen.Bans != nil && knownBans != "" && seen.Bans.Digest() != knownBans {
		s.note("the bans changed")
	}
	switch {
	case seen.Secrets.Error != "":
		s.note("a secret is unreadable")
	case request == "" && seen.Secrets != state.Secrets:
		s.note("a secret changed")
	}
	switch {
	case seen.ListingDown:
		s.note("Visibility is down")
	case state.ListingDown:
		s.note("Visibility is back")
	}

	if len(s) == 0 {
		s.note("check times such as minReady and maxAge")
	}
	return s.text("plan: ")
}

// describeRequest words a reason that was passed to entity.retarget.
func describeRequest(reason string, replicas int) string {
	switch reason {
	case eventCreated:
		return "the Pool is new"
	case v1.ReasonSpecChanged:
		return "the spec or labels changed"
	case eventScaled:
		return fmt.Sprintf("scaled to %d", replicas)
	case eventRotateRequested:
		return "rotate request"
	case eventDeleteRequested:
		return "delete request"
	case eventWoken:
		return "a client woke the Pool"
	default:
		return reason
	}
}

// describeChange words the most important difference between two observations of a member.
func describeChange(before, after planner.Observation) string {
	switch {
	case after.State != before.State || after.Problem != before.Problem:
		return "now " + string(after.State) + inParentheses(after.Problem)
	case after.Retiring && !before.Retiring:
		return "now retiring"
	case after.Exit == "" && before.Exit != "":
		return "gave up an address"
	case after.Exit != before.Exit:
		return "got an address"
	case after.Unverified != before.Unverified:
		return "probed" + inParentheses(cmp.Or(after.Unverified, v1.ReasonHealthy))
	default:
		return "updated"
	}
}
