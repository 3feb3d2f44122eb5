package username

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
)

func TestParseUserName_NamesTheMistake(t *testing.T) {
	for name, want := range map[string]string{
		"pool-": "pool has no value", "pool-a,pool-b": "pool appears twice", "pool-a,": "unknown key in pair 2",
		"session-" + strings.Repeat("x", 1025): "use at most 1024",
	} {
		_, err := Parse(name)
		assert.ErrorContains(t, err, want)
	}
}

func FuzzParseUserName(f *testing.F) {
	for _, seed := range []string{"", "crawler", "pool-shop,session-cart-7", "region-a, provider-b", "-,", "a:b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, name string) {
		user := basicauth.Parse(basicauth.Login{User: name, Password: "x"}.Header()).User
		require.True(t, strings.HasPrefix(name+":", user+":"))
		parsed, err := Parse(user)
		sel, session := parsed.Selector, parsed.Session
		for key, value := range map[string]string{
			"pool": sel.Pool, "namespace": sel.Namespace, "provider": sel.Provider, "region": sel.Region, "session": session,
		} {
			if value != "" {
				require.NoError(t, err)
				require.Contains(t, user, key+"-"+value)
				require.NotContains(t, value, ",")
			}
		}
	})
}

func TestParseUserName_SpellsOutNearMisses(t *testing.T) {
	for want, names := range map[string][]string{
		"write pool-NAME": {
			"pool=s3cret", "pool:s3cret", "pool_s3cret", "Pool-s3cret", "pool.s3cret", "pool s3cret", "pool", "POOL",
			"pool–s3cret", "pool%3Ds3cret", " pool/s3cret", `"pool=s3cret"`, "pool=my-s3cret", "session-1,pool=s3cret",
		},
		"write session-NAME":     {"session_s3cret", "pool-a,session"},
		"pool-NAME,session-NAME": {"pool-s3cret;session-1", "pool-s3cret session-1", "pool-s3cret&session=1"},
		"session-NAME,pool-NAME": {"session-1;pool-s3cret", "session-1|Pool_s3cret"},
		"unknown key":            {"country=s3cret", "s3cret;pool_shop", "user-s3cret-session-1"},
	} {
		for _, name := range names {
			_, err := Parse(name)
			if assert.ErrorContains(t, err, want, name) {
				assert.NotContains(t, err.Error(), "s3cret")
			}
		}
	}
}

func TestParseUserName_AcceptsOrdinaryNames(t *testing.T) {
	for _, name := range []string{
		"", "x", "crawler", "poolside", "pool2", "car_pool", "db_pool_worker", "regional.bot", "pool@example.com", "dG9rZQ==",
	} {
		parsed, err := Parse(name)
		require.NoError(t, err, name)
		assert.Zero(t, parsed, name)
	}
}
