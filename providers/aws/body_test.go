package aws_test

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// keptBodies is a transport that keeps the body of each request, after it has sent a copy.
type keptBodies struct {
	next   http.RoundTripper
	bodies []io.Reader
}

func (k *keptBodies) RoundTrip(r *http.Request) (*http.Response, error) {
	content, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	k.bodies = append(k.bodies, r.Body)
	r = r.Clone(r.Context())
	r.Body = io.NopCloser(bytes.NewReader(content))
	return k.next.RoundTrip(r)
}

func TestRequestBody_EndsWithoutAnErrorAfterTheResponse(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	kept := new(keptBodies)
	f.WrapTransport(func(next http.RoundTripper) http.RoundTripper {
		kept.next = next
		return kept
	})
	require.True(t, f.Check(t.Context())[0].Ready)

	require.NotEmpty(t, kept.bodies)
	for _, body := range kept.bodies {
		_, err := io.Copy(io.Discard, body) // as net/http looks for excess bytes
		assert.NoError(t, err)
	}
}
