package schedules

import (
	"context"
	"runtime"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/sdk/client"
)

// guardedHandle survives a description that lacks its schedule, which Temporal 1.31 has been seen to send.
//
// The SDK, as of 1.53, dereferences the schedule without a check, in Describe and in Update. An interceptor could catch
// the answer before that, but every program that makes a client would have to remember it.
type guardedHandle struct{ client.ScheduleHandle }

func (m *Manager) handle(ctx context.Context, schedule string) guardedHandle {
	return guardedHandle{m.temporal.ScheduleClient().GetHandle(ctx, schedule)}
}

func (h guardedHandle) Describe(ctx context.Context) (_ *client.ScheduleDescription, err error) {
	defer recoverAsUnavailable(&err)
	return h.ScheduleHandle.Describe(ctx)
}

func (h guardedHandle) Update(ctx context.Context, options client.ScheduleUpdateOptions) (err error) {
	defer recoverAsUnavailable(&err)
	return h.ScheduleHandle.Update(ctx, options)
}

// recoverAsUnavailable turns a run-time panic into an error after which callers try again. It must be deferred.
func recoverAsUnavailable(err *error) {
	switch value := recover().(type) {
	case nil:
	case runtime.Error:
		*err = serviceerror.NewUnavailable("cannot read Temporal's description of the schedule: " + value.Error())
	default:
		panic(value)
	}
}
