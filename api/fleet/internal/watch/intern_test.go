package watch

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestInterner_SharesCommonValues(t *testing.T) {
	t.Parallel()
	const memo = `{"metadata":{"namespace":"crawl","name":"crawler"},
		"spec":{"provider":"gcp","placement":{"region":"us"}},
		"status":{"phase":"Running","specHash":"v1:0","instanceSpec":{"port":3128},"conditions":[
			{"type":"Provisioned","status":"True","reason":"Created","message":"the instance runs at 10.0.0.1"},
			{"type":"Healthy","status":"Unknown","reason":"NotProbed","message":"not probed yet"}]}}`
	in := newInterner()
	decode := func() (p v1.Proxy) {
		require.NoError(t, json.Unmarshal([]byte(memo), &p))
		for _, text := range []*string{
			&p.Metadata.Namespace, &p.Metadata.Name, &p.Status.SpecHash, &p.Status.Conditions[0].Message,
			&p.Status.Conditions[1].Message, (*string)(&p.Status.Conditions[0].Status),
		} {
			*text = strings.Clone(*text) // the decoder may have shared it already
		}
		in.internProxy(&p)
		return p
	}
	a, b := decode(), decode()
	var plain v1.Proxy
	require.NoError(t, json.Unmarshal([]byte(memo), &plain))
	require.Equal(t, plain, a, "values are unchanged")
	same := func(x, y string) bool { return unsafe.StringData(x) == unsafe.StringData(y) }
	require.True(t, same(a.Metadata.Namespace, b.Metadata.Namespace))
	require.True(t, same(a.Status.SpecHash, b.Status.SpecHash))
	require.True(t, same(a.Status.Conditions[1].Message, b.Status.Conditions[1].Message))
	require.True(t, same(string(a.Status.Conditions[0].Status), string(b.Status.Conditions[0].Status)))
	require.Same(t, a.Status.InstanceSpec, b.Status.InstanceSpec)
	require.False(t, same(a.Metadata.Name, b.Metadata.Name), "specific to the proxy")
	require.False(t, same(a.Status.Conditions[0].Message, b.Status.Conditions[0].Message), "specific to the proxy")
}

func TestInterner_IsBounded(t *testing.T) {
	t.Parallel()
	in := newInterner()
	for i := range 2 * maxInterned {
		text := fmt.Sprint("namespace-", i)
		want := strings.Clone(text)
		in.intern(&text)
		require.Equal(t, want, text)
	}
	require.Len(t, in.strings, maxInterned)
}
