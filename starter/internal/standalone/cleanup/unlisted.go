package cleanup

import (
	"context"
	"slices"

	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
)

// readUnlisted asks for each known instance that the sweeps have not seen disappear, and sets c.unlisted to those that
// are not gone. Such an instance is not deleted, because whoever removed its marks may have meant to keep it.
//
// readUnlisted runs after all the sweeps, because an instance that one backend of a provider does not list may be in
// the listing of another, as after an edit of the regions.
func (c *cleaner) readUnlisted(ctx context.Context, targets []*target) {
	c.unlisted = map[string][]*inventory.Unlisted{}
	failed := failedSweeps(targets)
	for _, i := range c.record.Left {
		isSwept := slices.ContainsFunc(targets, func(t *target) bool { return t.Name == i.Provider && t.swept != nil })
		if isSwept && failed[i.Provider] == nil && !i.Gone {
			c.unlisted[i.Provider] = append(c.unlisted[i.Provider], &inventory.Unlisted{KnownInstance: i})
		}
	}

	query := inventory.Query{Types: c.types, Installation: c.installation}
	for _, t := range targets {
		if t.swept == nil || len(c.unlisted[t.Name]) == 0 {
			continue
		}
		retries := retry.Begin(retryLimit(t.Name, c.forget), func(text string) { c.logf("provider %q: %s", t.Name, text) })
		err := inDirectory(t.WorkDir, func() { query.ReadUnlisted(ctx, *t.swept, c.unlisted[t.Name], retries) })
		if err != nil {
			t.err = err
		}
	}
	c.noteUnlisted(targets)
}

// noteUnlisted saves the answers, so that a cleanup that a rate limit has cut short gets further the next time.
func (c *cleaner) noteUnlisted(targets []*target) {
	gone := map[[2]string]bool{}
	for provider, unlisted := range c.unlisted {
		for _, u := range unlisted {
			gone[[2]string{provider, u.ID}] = u.IsGone()
			if u.Exists() { // so this is the right account, and will be when the user has deleted the instance
				c.record.Found[u.UID] = true
			}
		}
		c.unlisted[provider] = slices.DeleteFunc(unlisted, (*inventory.Unlisted).IsGone)
	}
	for n, i := range c.record.Left {
		if gone[[2]string{i.Provider, i.ID}] && !c.mayBeElsewhere(i, targets) {
			c.record.Left[n].Gone = true
		}
	}
	c.saveErr = c.state.SaveRecord(c.record)
}

// describeUnlisted returns a line for each instance, and what to do about those that exist.
func describeUnlisted(unlisted []*inventory.Unlisted) (lines []string) {
	for _, u := range unlisted {
		lines = append(lines, u.String())
	}
	if slices.ContainsFunc(unlisted, (*inventory.Unlisted).Exists) {
		lines = append(lines, "only listed instances are deleted; delete the others at the provider, "+
			"or keep them with --forget")
	}
	return lines
}
