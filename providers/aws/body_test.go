package aws_test

import (
	"bytes"
	"io"
	"net/http"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// keptBodies is a transport that keeps the body of each action's last request, after it has sent a copy.
type keptBodies struct {
	next http.RoundTripper

	mu     sync.Mutex
	bodies map[string]io.Reader
}

func (k *keptBodies) RoundTrip(r *http.Request) (*http.Response, error) {
	content, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	k.mu.Lock()
	k.bodies[middleware.GetOperationName(r.Context())] = r.Body
	k.mu.Unlock()
	r = r.Clone(r.Context())
	r.Body = io.NopCloser(bytes.NewReader(content))
	return k.next.RoundTrip(r)
}

func TestRequestBody_EndsWithoutAnErrorAfterTheResponse(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	kept := &keptBodies{bodies: map[string]io.Reader{}}
	f.WrapTransport(func(next http.RoundTripper) http.RoundTripper {
		kept.next = next
		return kept
	})
	_, problems := f.diagnose(t.Context(), providers.Plan{Instances: 1})
	require.Empty(t, problems)

	require.Contains(t, kept.bodies, "DescribeImages")
	require.Contains(t, kept.bodies, "GetServiceQuota", "Service Quotas has its own client")
	for action, body := range kept.bodies {
		_, err := io.Copy(io.Discard, body) // as net/http looks for excess bytes
		assert.NoError(t, err, action)
	}
}
