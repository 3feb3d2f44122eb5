package gateway

import (
	"bytes"
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/upstream"
)

func TestReplySOCKS_UsesDocumentedCodes(t *testing.T) {
	for code, failures := range map[byte][]*proxyerr.Error{
		1: {proxyerr.BadRequest("malformed"), upstream.ErrRefused},
		2: {proxyerr.Forbidden("", "private"), proxyerr.TooManyRequests("rate"), proxyerr.ErrOverloaded},
		3: {proxyerr.NoUpstream("empty")},
		4: {proxyerr.AttemptError(proxyerr.FaultTarget, "", "down")},
		6: {upstream.ErrSilent, proxyerr.From(context.DeadlineExceeded)},
	} {
		for _, e := range failures {
			var reply bytes.Buffer
			require.NoError(t, replySOCKS(&reply, e))
			assert.Equal(t, code, reply.Bytes()[1], e.Details)
		}
	}
}
