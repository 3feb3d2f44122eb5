package doctor

import (
	"context"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// keep is the last step of a test whose instance stays, so that the user can see why it has no working proxy.
func (t *tester) keep(context.Context) providers.Finding {
	t.trial.Kept = true
	if err := t.trials.Save(t.trial); err != nil {
		return failed("", "it cannot be recorded as kept: "+err.Error(), "make "+folder.StateDir+" writable, and try again")
	}
	way := "see " + providerGuide(t.types, t.test.Type)
	if bootLog := t.types.BuiltIn[t.test.Type].BootLog; bootLog != nil {
		way = bootLog(t.trial.ID)
	}
	return t.redactor.finding(warning("", t.trial.KeptNotice(), "to read its log, "+way))
}
