package proxy

import (
	"maps"
	"reflect"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	commonpb "go.temporal.io/api/common/v1"
	"go.temporal.io/sdk/workflow"
	"google.golang.org/protobuf/proto"
)

// attribute is a search attribute as the server sends it.
func attribute(kind, text string) *commonpb.Payload {
	return &commonpb.Payload{
		Metadata: metadata{"encoding": []byte("json/plain"), "type": []byte(kind)}, Data: []byte(text),
	}
}

func TestWhatIsTheSameForAllProxiesIsKeptOnce(t *testing.T) {
	t.Parallel()
	encrypted := metadata{"encoding": []byte("binary/encrypted"), "encryption-key-id": []byte("a")}
	one := func() (memo, found map[string]*commonpb.Payload) {
		memo = map[string]*commonpb.Payload{
			"proxy": {Metadata: metadata{"encoding": []byte("json/plain")}, Data: []byte(`{"spec":{}}`)},
			"other": {Metadata: encrypted, Data: []byte("x")},
		}
		found = map[string]*commonpb.Payload{
			"ProxyPhase": attribute("Keyword", `"Running"`), "ProxyHealthy": attribute("Bool", "true"),
			"ProxyProvider": attribute("Keyword", `"here"`), "ProxyReason": attribute("Text", `"Running"`),
			"TemporalChangeVersion": attribute("KeywordList", `["round-9"]`),
		}
		return memo, found
	}
	wasMemo, wasFound := one()
	memo, found := one()
	memoToo, foundToo := one()
	thin(memo, found)
	thin(memoToo, foundToo)
	equal := func(x, y *commonpb.Payload) bool { return proto.Equal(x, y) }
	require.True(t, maps.EqualFunc(wasMemo, memo, equal), "it says the same")
	require.True(t, maps.EqualFunc(wasFound, found, equal), "it says the same")
	for _, name := range []string{"ProxyPhase", "ProxyHealthy", "TemporalChangeVersion"} {
		require.Same(t, found[name], foundToo[name], name)
	}
	same := func(x, y *commonpb.Payload) bool { return &x.Metadata["encoding"][0] == &y.Metadata["encoding"][0] }
	require.NotSame(t, found["ProxyProvider"], foundToo["ProxyProvider"])
	require.True(t, same(found["ProxyProvider"], foundToo["ProxyProvider"]))
	require.True(t, same(memo["proxy"], memoToo["proxy"]))
	require.False(t, same(found["ProxyReason"], foundToo["ProxyReason"]), "of another type than those of a proxy")
	require.Equal(t, encrypted, memo["other"].Metadata)
	lean(&workflow.Info{}) // nothing is published yet
}

// Workers run many workflows at a time, and each does it before every wait: with the race
// detector this fails where one writes to what is another's as well.
func TestWhatIsSharedIsNotWrittenTo(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup
	for range 8 {
		found := map[string]*commonpb.Payload{
			"ProxyPhase": attribute("Keyword", `"Running"`), "ProxyProvider": attribute("Keyword", `"here"`),
		}
		all.Go(func() {
			for range 3 {
				thin(nil, found)
			}
		})
	}
	all.Wait()
	// Without the detector: what has shared metadata keeps the very map that it has.
	p := &commonpb.Payload{Metadata: metadata{"encoding": plain["encoding"], "type": []byte("Keyword")}}
	has := reflect.ValueOf(p.Metadata).Pointer()
	share(p)
	require.Equal(t, has, reflect.ValueOf(p.Metadata).Pointer())
}
