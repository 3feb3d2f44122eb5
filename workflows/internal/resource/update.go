package resource

import (
	"slices"

	"go.temporal.io/sdk/workflow"
)

// maxApplied is how many update IDs a workflow carries from run to run.
const maxApplied = 64

// Request is the input of an update. Check returns a rejection if its precondition does not hold.
type Request interface {
	Check(uid string, generation int64) error
}

// Owner connects update handlers to the workflow whose state they change.
type Owner[Result any] struct {
	UID        string
	Generation *int64
	// Applied holds the IDs of the latest updates. It must survive continue-as-new.
	Applied *[]string
	// AfterApply runs after each update that was applied.
	AfterApply func(workflow.Context)
	// Reject turns a *v1.FieldError into the rejection of an update.
	Reject func(error) error
	// Result returns the result of every update.
	Result func() Result
}

// Update is one kind of update.
type Update[In Request] struct {
	Name, Description string
	// Validate must not change the state: an update that it rejects adds no history, and a replay
	// does not call it.
	Validate func(In) error
	// Apply must not block.
	Apply func(workflow.Context, In)
}

// Register installs an update that takes effect at most once, and is rejected if its input has an unknown field.
//
// A caller that got no response sends the update again under the same ID. Temporal recognises the
// ID only within a run, so after continue-as-new a repeated replace would replace a second instance.
// The workflow therefore stores the IDs itself. A repeat is not validated, because the first attempt
// may be the reason that it would now be rejected; it only returns an update's result.
func Register[In Request, Result any](ctx workflow.Context, owner Owner[Result], u Update[In]) error {
	isRepeat := func(ctx workflow.Context) bool {
		return slices.Contains(*owner.Applied, workflow.GetCurrentUpdateInfo(ctx).ID)
	}
	validator := func(ctx workflow.Context, in request[In]) error {
		if isRepeat(ctx) {
			return nil
		}
		if err := in.check(); err != nil {
			return owner.Reject(err)
		}
		if err := in.value.Check(owner.UID, *owner.Generation); err != nil {
			return err
		}
		return u.Validate(in.value)
	}
	handler := func(ctx workflow.Context, in request[In]) (Result, error) {
		if !isRepeat(ctx) {
			*owner.Applied = AppendLatest(*owner.Applied, workflow.GetCurrentUpdateInfo(ctx).ID, maxApplied)
			u.Apply(ctx, in.value)
			owner.AfterApply(ctx)
		}
		return owner.Result(), nil
	}
	return workflow.SetUpdateHandlerWithOptions(ctx, u.Name, handler, workflow.UpdateHandlerOptions{
		Description: u.Description, Validator: validator,
	})
}
