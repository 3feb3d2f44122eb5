package audit

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
)

// report prints the findings if they differ from those that it printed last.
func (a *Auditor) report(l inventory.Listing, findings []finding) {
	names := map[[2]string]cause{}
	for _, f := range findings {
		names[[2]string{f.Provider.Name, f.ID}] = f.cause
	}
	hasNews := slices.ContainsFunc(findings, func(f finding) bool {
		return a.named[[2]string{f.Provider.Name, f.ID}] != f.cause
	})
	// If a backend has not answered, its instances are missing from the findings but may still exist.
	hasChanged := l.CurrentErr() == nil && !maps.Equal(names, a.named)
	if !hasNews && !hasChanged {
		return
	}
	a.named = names
	a.problems.Store(new(a.problemsOf(findings)))
	if len(findings) == 0 {
		a.Logf("every listed instance belongs to a proxy again")
		return
	}
	a.Logf("%s", a.describe(findings))
}

// describe groups the findings by their cause, each group with its cost and its fix.
func (a *Auditor) describe(findings []finding) string {
	var groups []string
	for _, group := range byCause(findings) {
		resources := resourcesOf(group)
		why, fix := a.explain(group, "press Ctrl-C")
		groups = append(groups, fmt.Sprintf("warning: %s. They are running%s:\n%s\n  %s",
			why, inventory.Billing(resources), table(resources), fix))
	}
	return strings.Join(groups, "\n")
}

// Problems returns the findings that were printed last.
func (a *Auditor) Problems() []v1.FleetProblem {
	if problems := a.problems.Load(); problems != nil {
		return *problems
	}
	return nil
}

func (a *Auditor) problemsOf(findings []finding) (problems []v1.FleetProblem) {
	for c, group := range byCause(findings) {
		resources := resourcesOf(group)
		why, fix := a.explain(group, `stop "egressfleet up"`)
		fix = plaintext.CollapseSpace(fix)
		first := resources[0]
		p := status.Unowned(len(resources), fmt.Sprintf("%s%s. They are running%s. One is %s on %s.",
			strings.ToUpper(why[:1]), why[1:], inventory.Billing(resources), first.ID, first.Provider.Name), fix)
		p.Provider = first.Provider.Name
		if c == ofSecondCopy {
			p.Kind = v1.ProblemSecondCopy
			p.Summary = "Another copy of this folder seems to have created " + explain.Plural(len(resources), "instance")
		}
		if c == stranded || c == outside {
			p.Summary = "The providers file no longer covers " + explain.Plural(len(resources), "instance") + " in use"
		}
		p.Key = status.Key(p.Kind, string(c))
		problems = append(problems, p)
	}
	return problems
}

// byCause yields each cause that occurs, with its findings.
func byCause(findings []finding) iter.Seq2[cause, []finding] {
	return func(yield func(cause, []finding) bool) {
		for _, c := range []cause{ofSecondCopy, unrecorded, abandoned, unmarked, unmanaged, stranded, outside} {
			group := slices.DeleteFunc(slices.Clone(findings), func(f finding) bool { return f.cause != c })
			if len(group) > 0 && !yield(c, group) {
				return
			}
		}
	}
}

func resourcesOf(findings []finding) (resources []inventory.Resource) {
	for _, f := range findings {
		resources = append(resources, f.Resource)
	}
	return resources
}

// explain describes the cause of a group, and its fix. stop says how the reader can end "egressfleet up".
func (a *Auditor) explain(group []finding, stop string) (why, fix string) {
	c := group[0].cause
	if a.Restored && (c == unrecorded || c == abandoned) {
		return "these instances cannot be taken back", "They are deleted as soon as every provider answers."
	}

	switch c {
	case unrecorded:
		why = "the database does not know these instances"
		if isStillEmpty := a.NewDatabase && len(a.seen.proxies) == 0; isStillEmpty {
			return why, fmt.Sprintf(
				`If another copy of this folder runs them, %s now. If the state was lost, take them back with
  "egressfleet adopt --yes" and then "egressfleet apply -f pool.yaml", or delete them with
  "egressfleet down" in this fleet's folder.`, stop)
		}
		return why, fmt.Sprintf(
			`If another copy of this folder runs them, %s now. Otherwise take them back with
  "egressfleet adopt --orphans --yes", or delete those older than ten minutes with
  "egressfleet gc run --force --include-unproven".`, stop)
	case ofSecondCopy:
		return "these instances are not this fleet's, and some have appeared while it ran, as if from another copy",
			`Orphan collection keeps them. Stop the other copy with Ctrl-C, and never start it again; its
  "egressfleet down" would delete this fleet's VMs too. Then delete those older than ten minutes with
  "egressfleet gc run --force --include-unproven".`
	case abandoned:
		return "no proxy uses these instances any more",
			`Orphan collection deletes them when they are ten minutes old. If they are too many for it, run
  "egressfleet gc run --force". If their workflows were terminated by mistake, take them back with
  "egressfleet adopt --orphans --yes".`
	case unmarked:
		return "these instances have lost the marks that name their proxy",
			`Orphan collection keeps them. Delete them at the provider, or with the whole fleet by "egressfleet down"
  in its folder.`
	case outside:
		return "these instances are in a place that their provider's settings no longer name", moveAdvice(group)
	case stranded:
		return "the providers file no longer leads to these instances",
			`Put their provider back to manage them, or their host of kvm with "retired: true". Move or delete
  their proxies before you remove it again; "egressfleet rotate" moves a Pool off a retired host.`
	default:
		return "the providers file no longer leads to these instances",
			`Put their provider back to manage them, or delete them with the whole fleet by "egressfleet down"
  in its folder.`
	}
}

// reportFailures prints which backends have stopped answering since the last listing.
func (a *Auditor) reportFailures(l inventory.Listing) {
	for _, b := range l.Backends {
		key := [2]string{b.Name, b.Location}
		failing := b.Err != nil
		switch {
		case failing && !a.failing[key]:
			a.Logf("warning: %v; it may have instances that the database does not know", b.Failure())
		case !failing && a.failing[key]:
			a.Logf("provider %q can be listed again", b.Name)
		}
		a.failing[key] = failing
	}
}

// table is inventory.Table without the last newline.
func table(resources []inventory.Resource) string {
	return strings.TrimSuffix(inventory.Table(resources), "\n")
}
