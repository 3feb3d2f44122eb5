package config

import (
	"context"
	"net/url"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// resourceHeader is where Temporal's SDK copies the workflow ID of a request, as a hint for proxies that route by it.
const resourceHeader = "temporal-resource-id"

// EscapeWorkflowIDs returns an option that lets a client name a workflow whose ID is not printable ASCII.
//
// Temporal accepts such an ID, but gRPC refuses it in a header. A worker could then not even fail the workflow for its
// invalid name, and would retry its first task for ever.
func EscapeWorkflowIDs() grpc.DialOption { return grpc.WithChainUnaryInterceptor(escapeResource) }

//nolint:revive // gRPC sets the number of arguments
func escapeResource(
	ctx context.Context, method string, request, reply any,
	conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	headers, _ := metadata.FromOutgoingContext(ctx)
	resource := strings.Join(headers.Get(resourceHeader), ",")
	if strings.ContainsFunc(resource, func(r rune) bool { return r < ' ' || r > '~' }) {
		headers.Set(resourceHeader, url.PathEscape(resource))
		ctx = metadata.NewOutgoingContext(ctx, headers)
	}
	return invoke(ctx, method, request, reply, conn, options...)
}
