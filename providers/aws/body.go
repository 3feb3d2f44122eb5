package aws

import (
	"context"
	"io"

	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/egressfleet/egressfleet/providers/providerkit"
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

// limitIssuerResponses limits what the chain reads from STS and the other issuers of credentials. It is middleware,
// because the chain applies AWS_CA_BUNDLE only to the SDK's own kind of HTTP client.
func limitIssuerResponses(stack *middleware.Stack) error {
	return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("LimitBody", limitIssuerBody), middleware.After)
}

func limitIssuerBody(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler,
) (middleware.DeserializeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleDeserialize(ctx, in)
	if response, isHTTP := out.RawResponse.(*smithyhttp.Response); isHTTP && err == nil {
		providerkit.LimitBody(response.Response, providerkit.MaxCredentialsBytes)
	}
	return out, metadata, err
}
