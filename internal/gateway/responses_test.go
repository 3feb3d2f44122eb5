package gateway

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReplySOCKS_UsesDocumentedCodes(t *testing.T) {
	for code, failures := range map[byte][]*proxyError{
		1: {badRequest("malformed"), errRefused},
		2: {forbidden("", "private"), tooManyRequests("rate"), errOverloaded},
		3: {noUpstream("empty")},
		4: {refusalError(503)},
		6: {errSilent, errSlowTarget},
	} {
		for _, e := range failures {
			var reply bytes.Buffer
			require.NoError(t, replySOCKS(&reply, nil, e))
			assert.Equal(t, code, reply.Bytes()[1], e.details)
		}
	}
}
