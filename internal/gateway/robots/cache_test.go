package robots

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

func secure(host string) Origin {
	return Origin{Target: target.Target{Host: host, Port: 443}, TLS: true}
}

func serves(text string) FetchFunc {
	return func(_ context.Context, agent string) (*File, error) { return Parse(text, agent), nil }
}

func fails(err error) FetchFunc {
	return func(context.Context, string) (*File, error) { return nil, err }
}

func mustLoad(t *testing.T, c *Cache, origin Origin, run FetchFunc) Status {
	status, err := c.Load(t.Context(), origin, "", run)
	require.NoError(t, err)
	return status
}

func liveHeap() int {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

func numberedRules(n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, "Disallow: /%d\n", i)
	}
	return text.String()
}

func TestCache_StaysWithinItsBytes(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: works on a large data set")
	}
	for name, c := range map[string]struct {
		hosts int
		text  string
	}{
		"empty files": {30_000, ""},
		"large files": {8, anyone + "Disallow: /" + strings.Repeat("é", maxFileBytes/2)},
		"many rules":  {100, anyone + numberedRules(30_000)},
	} {
		t.Run(name, func(t *testing.T) {
			before := liveHeap()
			cache := NewCache()
			inUse := secure("in-use.example")
			mustLoad(t, cache, inUse, serves(""))
			for i := range c.hosts {
				mustLoad(t, cache, secure(fmt.Sprintf("www.host-%d.example", i)), serves(c.text))
				require.False(t, cache.Lookup(inUse, "").Due)
			}
			assert.Less(t, liveHeap()-before, minCacheBytes)
			assert.Less(t, len(cache.all), c.hosts)
			cache.Clear()
			assert.Empty(t, cache.byHost)
			assert.Empty(t, cache.byDomain)
		})
	}
}

func TestCache_KeepsTheDelayOfEachOriginWhileItIsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache()
		plain := Origin{Target: target.Target{Host: "shop.example", Port: 80}}
		mustLoad(t, c, plain, serves(anyone+"Crawl-delay: 9"))
		mustLoad(t, c, secure("shop.example"), serves(anyone+"Crawl-delay: 2"))
		assert.Equal(t, 9*time.Second, c.Delay("shop.example"))
		assert.Zero(t, c.Delay("www.shop.example"))

		<-time.After(maxAge)
		assert.True(t, c.Lookup(secure("shop.example"), "").Due)
		assert.Equal(t, 2*time.Second, c.Delay("shop.example"))
	})
}

func TestCache_TriesTheNextRequesterOnlyIfTheSiteHasNotAnswered(t *testing.T) {
	errNoExit := errors.New("no exit")
	for first, secondFetches := range map[error]bool{
		errNoExit: true, &Failure{PerRequester: true}: true, &Failure{Reason: "500"}: false,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := NewCache()
			origin := secure("shop.example")
			go func() {
				status, err := c.Load(t.Context(), origin, "first", func(context.Context, string) (*File, error) {
					<-time.After(time.Second)
					return nil, first
				})
				assert.Nil(t, status.File)
				assert.Equal(t, errors.Is(first, errNoExit), err != nil)
			}()
			synctest.Wait()
			assert.Equal(t, secondFetches, mustLoad(t, c, origin, serves("")).File != nil)
		})
	}
}

func TestCache_KeepsTheRefusedExitsThroughAnotherFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache()
		origin := secure("shop.example")
		mustLoad(t, c, origin, fails(&Failure{RefusedStatus: 403, RefusedExits: []string{"a"}}))
		<-time.After(firstDenialInterval)
		assert.False(t, mustLoad(t, c, origin, fails(&Failure{Reason: "500"})).RulesUnknown())
		<-time.After(RetryInterval)
		status := mustLoad(t, c, origin, fails(&Failure{RefusedStatus: 403, RefusedExits: []string{"b"}}))
		assert.True(t, status.RulesUnknown())
		assert.True(t, status.Refused.Has("a"))
		assert.True(t, status.Refused.Has("b"))
		assert.False(t, status.Refused.Has("c"))
	})
}

func TestCache_EndsAFetchThatNobodyWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Load(ctx, secure("shop.example"), "", func(ctx context.Context, _ string) (*File, error) {
			<-ctx.Done()
			return nil, &Failure{Reason: "cut off"}
		})
		require.ErrorIs(t, err, context.DeadlineExceeded)
		synctest.Wait()
		assert.Empty(t, c.loads)
		assert.True(t, c.Lookup(secure("shop.example"), "").Due)
	})
}

func TestCache_DropsAFileThatWasFetchedForAnotherAgent(t *testing.T) {
	c := NewCache()
	mustLoad(t, c, secure("shop.example"), func(context.Context, string) (*File, error) {
		c.Configure("ShopBot", 0)
		return new(File), nil
	})
	assert.True(t, c.Lookup(secure("shop.example"), "").Due)
}

func TestCache_ReportsTheStrictestFilesOfADomain(t *testing.T) {
	c := NewCache()
	for i := range 20 {
		mustLoad(t, c, secure(fmt.Sprintf("a%d.shop.example", i)), serves(""))
	}
	mustLoad(t, c, secure("slow.shop.example"), serves(anyone+"Crawl-delay: 1.5"))
	mustLoad(t, c, secure("down.shop.example"), fails(&Failure{Reason: "the site answered 500"}))
	for _, host := range []string{"closed.shop.example", "hidden.shop.example", "other.example"} {
		mustLoad(t, c, secure(host), serves(anyone+"Disallow: /"))
	}

	files := c.Files("shop.example", func(host string) bool { return host != "hidden.shop.example" })
	require.Len(t, files, 10)
	var got []string
	for _, f := range files[:4] {
		got = append(got, fmt.Sprintf("%s %t %g %s", f.Origin, f.DisallowsAll, f.DelaySeconds, f.Error))
	}
	assert.Equal(t, []string{
		"https://closed.shop.example true 0 ", "https://down.shop.example true 0 the site answered 500",
		"https://slow.shop.example false 1.5 ", "https://a0.shop.example false 0 ",
	}, got)
}

func TestCache_ReportsTheFixForAForbiddenRedirect(t *testing.T) {
	c := NewCache()
	mustLoad(t, c, secure("shop.example"), fails(&Failure{Reason: "it redirects", Forbidden: true}))
	files := c.Files("shop.example", func(string) bool { return true })
	require.Len(t, files, 1)
	assert.Contains(t, files[0].Error, "it redirects; allow that target")
}

func TestCache_CountsFailuresTowardItsBytes(t *testing.T) {
	long := strings.Repeat("x", minCacheBytes/2)
	for _, failure := range []*Failure{{Reason: long}, {Cause: errors.New(long)}} {
		c := NewCache()
		mustLoad(t, c, secure("first.example"), fails(failure))
		mustLoad(t, c, secure("second.example"), fails(failure))
		assert.True(t, c.Lookup(secure("first.example"), "").Due)
	}
}

func TestCache_GivesTheErrorOfOneFetchToAllItsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache()
		errDeadExit := errors.New("the exit is dead")
		var fetches atomic.Int32
		var requests sync.WaitGroup
		for range 3 {
			requests.Go(func() {
				_, err := c.Load(t.Context(), secure("shop.example"), "", func(context.Context, string) (*File, error) {
					fetches.Add(1)
					<-time.After(time.Second)
					return nil, errDeadExit
				})
				assert.ErrorIs(t, err, errDeadExit)
			})
		}
		requests.Wait()
		assert.EqualValues(t, 1, fetches.Load())
	})
}

func TestExits_StartAgainWhenFull(t *testing.T) {
	ids := make([]string, maxExits)
	for i := range ids {
		ids[i] = fmt.Sprint(i)
	}
	full := Exits{}.With(ids...)
	assert.True(t, full.Has("0"))
	assert.False(t, full.With("new").Has("0"))
	assert.True(t, full.With("new").Has("new"))
}
