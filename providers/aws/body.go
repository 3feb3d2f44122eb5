package aws

import (
	"context"
	"io"

	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// apiOptions returns the middleware that every client of the SDK needs.
func apiOptions() []func(*middleware.Stack) error {
	return []func(*middleware.Stack) error{func(stack *middleware.Stack) error {
		return stack.Finalize.Add(middleware.FinalizeMiddlewareFunc("HideWriteTo", hideWriteTo), middleware.After)
	}}
}

// hideWriteTo keeps a successful call from failing with "use of closed network connection".
//
// Once net/http has sent a request's body, it copies the rest of the body to io.Discard, to look for
// excess bytes. On a busy machine, the response's header can arrive before that, and the SDK then
// closes the body. Before smithy-go v1.31.2, WriteTo on a closed body fails with io.EOF, so net/http
// closes the connection while the response is being read. Without WriteTo, io.Copy calls Read, for
// which io.EOF is no error.
func hideWriteTo(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler,
) (middleware.FinalizeOutput, middleware.Metadata, error) {
	request, isHTTP := in.Request.(*smithyhttp.Request)
	if !isHTTP {
		return next.HandleFinalize(ctx, in)
	}
	if body, canSeek := request.GetStream().(io.ReadSeeker); canSeek {
		plain, err := request.SetStream(struct{ io.ReadSeeker }{body})
		if err != nil {
			return middleware.FinalizeOutput{}, middleware.Metadata{}, err
		}
		in.Request = plain
	}
	return next.HandleFinalize(ctx, in)
}
