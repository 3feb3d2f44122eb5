package gateway

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestHandshakes_MustBeOfTheIntendedKind(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		mode   encryption
		counts handshakes
		want   error
	}{
		"all full":                  {fullHandshakes, handshakes{Full: 1000}, nil},
		"one resumed among full":    {fullHandshakes, handshakes{Full: 1000, Resumed: 1}, errWrongHandshakes},
		"no TLS":                    {fullHandshakes, handshakes{}, errWrongHandshakes},
		"resumed after the first":   {resumed, handshakes{Full: clients, Resumed: 1000}, nil},
		"only half are resumed":     {resumed, handshakes{Full: 500, Resumed: 500}, errWrongHandshakes},
		"few, and none are resumed": {resumed, handshakes{Full: clients}, errWrongHandshakes},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.ErrorIs(t, c.counts.check(c.mode, clients), c.want)
		})
	}
}

func TestPostCounter_RejectsLostAndRepeatedPosts(t *testing.T) {
	t.Parallel()
	var posts postCounter
	for _, body := range []string{"once", "twice", "twice"} {
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/1", strings.NewReader(body))
		posts.ServeHTTP(httptest.NewRecorder(), request)
	}
	require.NoError(t, posts.checkOnce([]string{"once"}))
	require.ErrorIs(t, posts.checkOnce([]string{"once", "twice"}), errPostCount)
	require.ErrorIs(t, posts.checkOnce([]string{"once", "never"}), errPostCount)
}

// arrivals records when each write happens.
type arrivals struct {
	start time.Time
	after []time.Duration
}

func (a *arrivals) Write(p []byte) (int, error) {
	a.after = append(a.after, time.Since(a.start))
	return len(p), nil
}

func TestCopyDelayed_ChargesTheHandshakeAndDoesNotAddDelaysUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // whose clock is simulated
		const ms = time.Millisecond
		got := arrivals{start: time.Now()}
		from, sender := io.Pipe()
		for _, at := range []time.Duration{0, 200 * ms, 210 * ms} {
			time.AfterFunc(at, func() { _, _ = io.WriteString(sender, "data") })
		}
		time.AfterFunc(220*ms, func() { _ = sender.Close() })
		copyDelayed(t.Context(), &got, from, got.start.Add(100*ms), 50*ms)
		require.Equal(t, []time.Duration{150 * ms, 250 * ms, 260 * ms}, got.after)
	})
}
