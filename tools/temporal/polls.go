package main

import (
	"context"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"
	"google.golang.org/grpc"
)

// endPolls returns an interceptor of the frontend that ends the long polls for tasks once serving is done.
//
// A stopping frontend waits up to a second for its open calls, and the matching service two more. Some of the server's
// own workers never stop polling, so each stop would use up those limits. Any other call still gets its time to finish.
// A task that is handed out at that very moment times out and is offered again, as with any poll that is cut off.
func endPolls(serving context.Context) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if !isPollForTask(request) {
			return handle(ctx, request)
		}
		// The frontend would log Unavailable as a failure, once for each poll.
		errStopping := serviceerror.NewCanceled("the server is stopping")
		if serving.Err() != nil {
			return nil, errStopping
		}

		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(serving, cancel)()
		response, err := handle(ctx, request)
		if err != nil && serving.Err() != nil {
			return nil, errStopping
		}
		return response, err
	}
}

func isPollForTask(request any) bool {
	switch request.(type) {
	case *workflowservice.PollWorkflowTaskQueueRequest,
		*workflowservice.PollActivityTaskQueueRequest,
		*workflowservice.PollNexusTaskQueueRequest:
		return true
	default:
		return false
	}
}
