package inventory

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/starter/internal/backend/trial"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// Table returns one indented line per resource.
func Table(resources []Resource) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, r := range resources {
		owner := terminal.Clean(r.Owner)
		if trial.IsTest(r.Instance) {
			owner = `(test instance of "doctor --create")`
		}
		_, _ = fmt.Fprintf(w, "  %s\t%s\t%s\t%s\n", r.Provider.Name, terminal.Clean(r.ID), owner, terminal.Clean(r.IP))
	}
	_ = w.Flush() // writes to a strings.Builder do not fail
	return b.String()
}

// Billing returns a clause that says what the resources cost per day, such as ", and billed about 3.33 USD a day". It
// is empty if they are free.
func Billing(resources []Resource) string {
	var e price.Estimate
	for _, r := range resources {
		e.Add(r.Prices, price.MachineTypeOf(r.Instance), 1)
	}
	switch {
	case e.Free():
		return ""
	case e.Unknown():
		return ", and billed if they are in a cloud"
	default:
		return ", and billed about " + e.Daily() + " a day"
	}
}

// NoneLeft says where complete listings have shown nothing. Naming the providers matters if the record of earlier ones
// has been lost.
func NoneLeft(backends []statedir.Backend) string {
	var names []string
	for _, b := range backends {
		names = append(names, b.Name)
	}
	if len(names) == 0 {
		return "no provider is known"
	}
	slices.Sort(names)
	return "no instance is left on " + strings.Join(slices.Compact(names), ", ")
}

// AfterStop tells a user who has stopped the fleet what still exists.
func (l Listing) AfterStop() string {
	err := errors.Join(l.Err(), l.PendingErr())
	if len(l.Resources) == 0 && len(l.Backends) > 0 && l.ProxiesErr != nil {
		err = errors.Join(err, fmt.Errorf("none is listed, but the database could not be asked: %w", l.ProxiesErr))
	}
	if len(l.Resources) == 0 && len(l.Unlisted) == 0 && err == nil {
		if len(l.Backends) == 0 { // a folder may have only a list
			return "stopped\n"
		}
		var listed []statedir.Backend
		for _, b := range l.Backends {
			listed = append(listed, b.Backend)
		}
		return "stopped; " + NoneLeft(listed) + "\n"
	}
	text := "stopped\n"
	if len(l.Resources) > 0 {
		text += fmt.Sprintf("These instances are still running%s:\n%s", Billing(l.Resources), Table(l.Resources))
	}
	if len(l.Unlisted) > 0 {
		text += "The database has these instances, which their provider does not list:\n"
		for _, u := range l.Unlisted {
			text += fmt.Sprintf("  %s  %s\n", u.Provider, u)
		}
	}
	// Any other may be too new to be listed, or on its way out.
	if slices.ContainsFunc(l.Unlisted, func(u *Unlisted) bool { return u.lostMarks }) {
		text += "\"down\" will not delete an instance that has lost its labels or tags; delete it at the provider.\n"
	}
	if err != nil {
		text += fmt.Sprintf("Instances may still be running and billed: %v\n", err)
	}
	return text + "In " + folder.Here() +
		`, "egressfleet up" starts the fleet again, and "egressfleet down" deletes its instances.` + "\n"
}
