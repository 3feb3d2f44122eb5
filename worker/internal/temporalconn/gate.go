package temporalconn

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// errGateClosed becomes fleet.ErrUnavailable, and so a 503. Its code is not Unavailable, because the
// SDK would retry that until the request timed out.
var errGateClosed = status.Error(codes.FailedPrecondition,
	"this process has not reached Temporal and prepared its namespace yet")

// startupGate fails every call to Temporal at once, until it is opened.
//
// The API and the gateway serve requests from the start. Without the gate, a request would hang while
// Temporal is unreachable. It could also start a workflow before the search attributes exist, or in a
// namespace that turns out to belong to another installation.
type startupGate struct{ isOpen atomic.Bool }

type startupCallKey struct{}

// asStartupCall lets the calls made with the returned context pass a closed gate.
func asStartupCall(ctx context.Context) context.Context {
	return context.WithValue(ctx, startupCallKey{}, true)
}

// intercept is a grpc.UnaryClientInterceptor. Temporal's client makes no streaming calls.
//
//nolint:revive // gRPC sets the number of arguments
func (g *startupGate) intercept(
	ctx context.Context, method string, request, reply any,
	conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	if !g.isOpen.Load() && ctx.Value(startupCallKey{}) == nil {
		return errGateClosed
	}
	return invoke(ctx, method, request, reply, conn, options...)
}
