package cli

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func answerWith[T v1.Statistics | v1.Unpaused | v1.GatewayRequestList](body T) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(body) }
}

// scriptedAPI gives each request the next handler. One more request ends the returned context, as Ctrl-C does.
func scriptedAPI(t *testing.T, handlers ...http.HandlerFunc) (ctx context.Context, flag string) {
	t.Helper()
	ctx, interrupt := context.WithCancel(t.Context())
	var calls atomic.Int32
	return ctx, apiFlag(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if call := int(calls.Add(1)); call <= len(handlers) {
			handlers[call-1](w, r)
			return
		}
		interrupt()
		<-r.Context().Done()
	}))
}

func oneOfTwoGatewaysSilent() []v1.Gateway {
	return []v1.Gateway{{Name: "10.0.0.1:8888"}, {Name: "10.0.0.2:8888", Error: "timed\nout\x1b[2J"}}
}

const silentGateway = `gateway 10.0.0.2:8888 did not answer (timed out\u001b[2J)`

func requireFits(t *testing.T, width int, text string) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		require.LessOrEqual(t, utf8.RuneCountInString(line), width, line)
	}
}

func TestGatewayCommands_WarnOfSilentGatewayAndFailIfNoneAnswers(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"top", "top -o json", "requests", "requests -o json"} {
		// Both kinds of response have the field gateways.
		gateways := oneOfTwoGatewaysSilent()
		_, errOut, code := runLine(t, nil, line+apiFlag(t, answerWith(v1.Statistics{Gateways: gateways})))
		require.Zero(t, code, line)
		require.Equal(t, "egressfleet: "+silentGateway+", so its traffic is left out\n", errOut, line)

		out, errOut, code := runLine(t, nil, line+apiFlag(t, answerWith(v1.Statistics{Gateways: gateways[1:]})))
		require.Equal(t, exitUnavailable, code, line)
		require.Empty(t, out, line)
		require.Contains(t, errOut, silentGateway, line)
	}
}

func TestGatewayCommands_TellOldServerFromOneWithoutGateway(t *testing.T) {
	t.Parallel()
	for kind, isOld := range map[string]bool{"no-such-route": true, "no-gateway": false} {
		api := apiFlag(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			_, _ = w.Write([]byte(`{"type": "urn:egressfleet:problem:` + kind + `", "status": 404, "detail": "no"}`))
		}))
		for _, line := range []string{"requests", "requests --follow", "unpause shop.example"} {
			_, errOut, code := runLine(t, nil, line+api)
			require.Equal(t, exitFailure, code, line)
			require.Equal(t, isOld, strings.Contains(errOut, "too old for this command"), errOut)
		}
	}
}

func TestGatewayCommands_RejectBadInput(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"requests --limit 0": "1 to 1000", "requests --limit 1001": "1 to 1000", "requests --site=": "not a host name",
		"requests --site a/b": "--site", "requests -f -o yaml": "requires -o table", "requests -n shop": "omit -n",
		"requests --temporal-address 127.0.0.1:1": "with --api", "unpause": "SITE", "unpause a/b": "not a host name",
		"unpause a.test -n shop": "omit -n", "unpause a.test --temporal-address 127.0.0.1:1": "with --api",
	} {
		_, errOut, code := runLine(t, nil, line)
		require.Equal(t, exitUsage, code, line)
		require.Contains(t, errOut, want, line)
	}
}
