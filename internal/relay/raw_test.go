package relay

import (
	"bufio"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestForwarder_ResponseWithOwnReasonPhraseShowsWhetherItWasCut(t *testing.T) {
	const chunk = "HTTP/1.1 200 Fine\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n"
	for response, want := range map[string]error{chunk: io.ErrUnexpectedEOF, chunk + "0\r\n\r\n": nil} {
		client, site, _ := forward(t.Context(), t, &Forwarder{}, get+"\r\n")
		respond(site, response)
		require.NoError(t, site.Close())
		res, err := http.ReadResponse(bufio.NewReader(client), nil)
		require.NoError(t, err)
		require.Equal(t, "200 Fine", res.Status)
		body, err := io.ReadAll(res.Body)
		require.Equal(t, "ab", string(body))
		require.ErrorIs(t, err, want)
	}
}
