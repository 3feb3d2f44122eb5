package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestUnpause_SaysWhatWasLifted(t *testing.T) {
	t.Parallel()
	const reminder = "The site's next refusal starts another pause.\n"
	const slowed = "The site's refusals caused that slowdown, and further ones start another.\n"
	for want, result := range map[string]v1.Unpaused{
		"shop.example is not paused\n": {},

		"lifted the pause of shop.example, which had 9m left\n" + reminder: {PausedUntil: noon.Add(9 * time.Minute)},
		"lifted the pause of 1 exit for shop.example\n" + reminder:         {Exits: 1},
		"lifted the pauses of 2 exits for shop.example\n" + reminder:       {Exits: 2},

		"ended the slowdown of shop.example, which allowed one request every 12s\n" + slowed: {SpacingSeconds: 12.3},
		"ended the slowdown of shop.example, which allowed 2.5 requests a second\n" + slowed: {SpacingSeconds: 0.4},
		"ended the slowdown of 2 exits for shop.example\n" + slowed:                          {SlowedExits: 2},
	} {
		result.Site = "shop.example"
		api := apiFlag(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			assert.JSONEq(t, `{"site": "www.shop.example"}`, string(body))
			answerWith(result)(w, r)
		}))
		out, errOut, code := runLine(t, nil, "unpause WWW.shop.example"+api)
		require.Zero(t, code, errOut)
		require.Equal(t, want, out)

		out, _, _ = runLine(t, nil, "unpause www.shop.example -o json"+api)
		var printed v1.Unpaused
		require.NoError(t, json.Unmarshal([]byte(out), &printed))
		require.Equal(t, result, printed)
	}
}

func TestUnpause_FailsIfGatewayDidNotAnswer(t *testing.T) {
	t.Parallel()
	gateways := oneOfTwoGatewaysSilent()
	for want, result := range map[string]v1.Unpaused{
		"^lifted the pause of 1 exit":                    {Exits: 1, Gateways: gateways},
		"is not paused on the gateways that answered\n$": {Gateways: gateways},
		"^$": {Gateways: gateways[1:]},
	} {
		out, errOut, code := runLine(t, nil, "unpause shop.example"+apiFlag(t, answerWith(result)))
		require.Equal(t, exitUnavailable, code)
		require.Regexp(t, want, out)
		require.Contains(t, errOut, silentGateway+", so the site may still be paused there")
	}
}

func TestUnpause_NamesTheScopeThatItNeeds(t *testing.T) {
	t.Parallel()
	api := apiFlag(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
	}))
	_, errOut, code := runLine(t, nil, "unpause shop.example"+api)
	require.Equal(t, exitFailure, code)
	require.Contains(t, errOut, "a token with the write scope")
}

func TestUnpause_CompletesPausedSites(t *testing.T) {
	t.Parallel()
	s := pausedShop()
	s.Sites = append(s.Sites, v1.SiteTraffic{Traffic: v1.Traffic{Name: "safe.example"}})
	out, _, _ := runLine(t, nil, "__complete unpause"+apiFlag(t, answerWith(s))+" s")
	require.Equal(t, "shop.example\t9m left\n:4\n", out)
}
