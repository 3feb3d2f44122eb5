package robots

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCache_MissesGraduallyMoreInACrawlThatVisitsItsHostsInTurn(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: works on a large data set")
	}
	t.Parallel()
	const fit = minCacheBytes / (entryBytes + len("host-0000.example"))
	for percent, mostMissed := range map[int]float64{95: 0, 110: 0.3, 150: 0.8, 300: 0.99} {
		c := NewCache()
		hosts := fit * percent / 100
		fetches := 0
		for range 3 {
			fetches = 0
			for i := range hosts {
				mustLoad(t, c, secure(fmt.Sprintf("host-%d.example", i)), func(context.Context, string) (*File, error) {
					fetches++
					return new(File), nil
				})
			}
		}
		require.LessOrEqual(t, float64(fetches)/float64(hosts), mostMissed, "a crawl of %d%% of the cache's size", percent)
		require.Equal(t, percent < 100, c.LastRefetch().IsZero())
		c.Configure("", 2*minCacheBytes)
		mustLoad(t, c, secure("host-0.example"), func(context.Context, string) (*File, error) { return new(File), nil })
		require.Zero(t, c.LastRefetch(), "a file that was evicted before there was more room")
	}
}

func TestCache_IsNoLessPoliteAfterAnEviction(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := NewCache()
		slow, strict, open := secure("slow.example"), secure("strict.example"), secure("open.example")
		mustLoad(t, c, slow, serves(anyone+"Crawl-delay: 9"))
		mustLoad(t, c, strict, serves(anyone+"Disallow: /private"))
		mustLoad(t, c, open, serves(""))
		mustLoad(t, c, secure("huge.example"), fails(&Failure{Reason: strings.Repeat("x", minCacheBytes)}))
		require.True(t, c.Lookup(strict, "").Due)

		require.Equal(t, 9*time.Second, c.Delay(slow.Host))
		refusal := fails(&Failure{RefusedStatus: 403, RefusedExits: []string{"a"}})
		require.False(t, mustLoad(t, c, strict, refusal).RulesUnknown())
		require.True(t, c.Lookup(strict, "").HasHadRules)
		require.True(t, mustLoad(t, c, open, refusal).RulesUnknown())
		<-time.After(maxAge)
		require.Zero(t, c.Delay(slow.Host))
	})
}

func TestCache_KeepsTheTracesOfDelaysLongest(t *testing.T) {
	t.Parallel()
	c := NewCache()
	mustLoad(t, c, secure("slow.example"), serves(anyone+"Crawl-delay: 9"))
	for i := range 40_000 {
		mustLoad(t, c, secure(fmt.Sprintf("host-%d.example", i)), serves(""))
	}
	require.Equal(t, 9*time.Second, c.Delay("slow.example"))
	require.LessOrEqual(t, len(c.traces), minCacheBytes/traceShare/traceBytes+1)
}

func TestCache_UsesAFileOfAnotherOriginNoLongerThanThatDoes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := NewCache()
		www, bare := secure("www.shop.example"), secure("shop.example")
		c.Offer(www, "", Parse(anyone+"Disallow: /private", ""))
		c.Offer(www, "", Parse("<html>", ""))
		<-time.After(maxAge - time.Hour)
		require.Nil(t, c.Current(www, "OtherBot"))
		status := mustLoad(t, c, bare, func(context.Context, string) (*File, error) { return c.Current(www, ""), nil })
		require.NotEmpty(t, status.File.Refusal("/private"))
		<-time.After(time.Hour)
		require.True(t, c.Lookup(bare, "").Due)
		require.Nil(t, c.Current(www, ""))
	})
}

func TestParse_KeepsOnlyTheRulesThatMakeADifference(t *testing.T) {
	t.Parallel()
	many := numberedRules(100)
	for _, text := range []string{
		"User-agent: other\n" + many,
		anyone + strings.ReplaceAll(many, "Disallow", "Allow"),
		anyone + "Disallow: /\n" + many,
	} {
		require.Empty(t, Parse(text, "bot").rules)
	}
	require.Len(t, Parse(anyone+many+many, "").rules, len(Parse(anyone+many, "").rules))
	long := strings.ReplaceAll(many, "/", "/catalogue/section-")
	require.Less(t, Parse(anyone+long, "").size(), len(long)/5)
}
