package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

func someRequests() v1.GatewayRequestList {
	works := v1.Attempt{Exit: "203.0.113.7", Proxy: "default/shop-7"}
	broken := v1.Attempt{Exit: "203.0.113.8", Error: "the proxy refused the connection"}
	return v1.GatewayRequestList{Cursor: "c", Items: []v1.GatewayRequest{
		{At: noon, Token: "prices", Host: "shop.example", Status: 200, Seconds: 0.3, Attempts: []v1.Attempt{broken, works}},
		{At: noon, Token: "prices", Host: "news.example", Status: 200, Tunnel: true, Attempts: []v1.Attempt{works}},
		{At: noon, Token: "prices", Host: "shop.example", Status: 429, Failed: true, Error: "paused", WaitSeconds: 10},
		{At: noon, Host: "shop.example", WaitSeconds: 0.5},
	}}
}

// expectQuery checks the query of a request before h answers it.
func expectQuery(t *testing.T, query string, h http.HandlerFunc) http.HandlerFunc {
	t.Helper()
	return func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, query, r.URL.Query().Encode())
		h(w, r)
	}
}

func TestRequests_PrintsEachExitAndWhyItFailed(t *testing.T) {
	t.Parallel()
	api := apiFlag(t, answerWith(someRequests()))
	out, errOut, code := runLine(t, nil, "requests"+api)
	require.Zero(t, code, errOut)
	require.Equal(t, `TIME      TOKEN   HOST          STATUS  WAITED  EXITS
12:00:00  prices  shop.example  200     -       203.0.113.8: the proxy refused the connection; 203.0.113.7
12:00:00  prices  news.example  tunnel  -       203.0.113.7
12:00:00  prices  shop.example  429     10.0 s  gateway: paused
12:00:00  -       shop.example  left    500 ms  -
`, out)

	out, _, _ = runOnScreen(t.Context(), terminal.Screen{Width: 80}, "requests"+api)
	require.Contains(t, out, "200     -\n    203.0.113.8: the proxy refused the connection\n    203.0.113.7\n")
	requireFits(t, 80, out)

	out, _, _ = runLine(t, nil, "requests -o wide"+api)
	require.Regexp(t, `\n2026-01-31T12:00:00 .* 300 ms .*203.0.113.7 \(default/shop-7\)\n`, out)

	out, _, _ = runLine(t, nil, "requests -o json"+api)
	var printed v1.GatewayRequestList
	require.NoError(t, json.Unmarshal([]byte(out), &printed))
	require.Equal(t, someRequests(), printed)
}

func TestRequests_ShowsDateOfEarlierDay(t *testing.T) {
	t.Parallel()
	list := v1.GatewayRequestList{Items: []v1.GatewayRequest{{At: noon.Add(-day)}}}
	out, _, _ := runLine(t, nil, "requests"+apiFlag(t, answerWith(list)))
	require.Contains(t, out, "\n2026-01-30T12:00:00 ")
}

func TestRequests_KeepsUntrustedTextOnItsLine(t *testing.T) {
	t.Parallel()
	const evil = "a\nb\r\x1b[31m\u009b\u202e"
	api := apiFlag(t, answerWith(v1.GatewayRequestList{Items: []v1.GatewayRequest{{
		At: noon, Token: evil, Host: evil, Error: evil, Gateway: evil,
		Attempts: []v1.Attempt{{Exit: evil, Proxy: evil, Error: evil}},
	}}}))
	out, errOut, code := runOnScreen(t.Context(), terminal.Screen{Width: 500, Colour: true}, "requests -o wide"+api)
	require.Zero(t, code, errOut)
	require.NotRegexp(t, "[\r\x1b\u009b\u202e]", out)
	require.Equal(t, 2, strings.Count(out, "\n"))
}

func TestRequests_GivesTerminalTheLatestAndPipeAll(t *testing.T) {
	t.Parallel()
	twenty := answerWith(v1.GatewayRequestList{Items: make([]v1.GatewayRequest, 20)})
	api := apiFlag(t, expectQuery(t, "limit=20", twenty))
	_, errOut, _ := runOnScreen(t.Context(), terminal.Screen{Width: 80}, "requests"+api)
	require.Contains(t, errOut, "these are the latest 20; for all that are kept, use --limit 1000 or a pipe")

	_, errOut, _ = runLine(t, nil, "requests"+apiFlag(t, expectQuery(t, "limit=1000", twenty)))
	require.Empty(t, errOut)

	none := answerWith(v1.GatewayRequestList{Token: "t"})
	api = apiFlag(t, expectQuery(t, "failed=true&limit=5&site=shop.example", none))
	out, _, code := runLine(t, nil, "requests --failed --limit 5 --site Shop.Example"+api)
	require.Zero(t, code)
	require.Equal(t, "no failed requests to shop.example of token t among the latest 1000\n", out)
}

func requestsTo(cursor string, hosts ...string) v1.GatewayRequestList {
	list := v1.GatewayRequestList{Cursor: cursor}
	for _, host := range hosts {
		list.Items = append(list.Items, v1.GatewayRequest{At: noon, Host: host, Status: 200})
	}
	return list
}

func TestRequests_FollowNeitherRepeatsNorSilentlySkips(t *testing.T) {
	t.Parallel()
	badGateway := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }
	cutShort := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		_, _ = io.WriteString(w, `{"cursor": "lost"`)
	}
	restarted := requestsTo("c2", "b.example")
	restarted.Missed = true
	partial := requestsTo("c3")
	partial.Gateways = oneOfTwoGatewaysSilent()
	ctx, api := scriptedAPI(t,
		expectQuery(t, "failed=true&limit=1", answerWith(requestsTo("c1", "long-name.example"))),
		expectQuery(t, "after=c1&failed=true", badGateway),
		expectQuery(t, "after=c1&failed=true", cutShort),
		expectQuery(t, "after=c1&failed=true", answerWith(restarted)),
		expectQuery(t, "after=c2&failed=true", answerWith(partial)),
		expectQuery(t, "after=c3&failed=true", answerWith(partial)),
	)
	out, errOut, code := runOnScreen(ctx, terminal.Screen{}, "requests --follow --failed --limit 1"+api)
	require.Zero(t, code, errOut)
	require.Equal(t, `TIME      TOKEN  HOST               STATUS  WAITED  EXITS
12:00:00  -      long-name.example  200     -       -
12:00:00  -      b.example          200     -       -
`, out)
	require.Regexp(t, `^.*502.*retrying\n.*following again\n.*may be missing here.*\n.*did not answer.*\n$`, errOut)
}

func TestRequests_FollowPrintsJSONLines(t *testing.T) {
	t.Parallel()
	hosts := []string{"a.example", "b\u202e.example", "c.example"}
	ctx, api := scriptedAPI(t,
		answerWith(requestsTo("c0")), answerWith(requestsTo("c1", hosts[:2]...)), answerWith(requestsTo("c2", hosts[2])))
	out, errOut, code := runOnScreen(ctx, terminal.Screen{}, "requests -f -o json"+api)
	require.Zero(t, code, errOut)
	require.Equal(t, "egressfleet: no requests; waiting for more\n", errOut)
	var printed []string
	for line := range strings.Lines(out) {
		var r v1.GatewayRequest
		require.NoError(t, json.Unmarshal([]byte(line), &r))
		printed = append(printed, r.Host)
	}
	require.Equal(t, hosts, printed)
}

func TestRequests_FollowEndsWhenPipeCloses(t *testing.T) {
	t.Parallel()
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	require.NoError(t, reader.Close())
	t.Cleanup(func() { _ = writer.Close() })
	cmd := NewCommand(Streams{Out: writer, Err: io.Discard}, Deps{Now: time.Now, Every: alwaysDue})
	cmd.SetArgs(strings.Fields("requests --follow" + apiFlag(t, answerWith(someRequests()))))
	require.NoError(t, cmd.ExecuteContext(t.Context()))
}
