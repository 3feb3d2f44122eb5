package specfield

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestEffectOf(t *testing.T) {
	t.Parallel()
	hello := v1.CloudInit{Inline: "hello"}
	from := v1.ProxySpec{CloudInit: hello}
	for name, c := range map[string]struct {
		to   v1.ProxySpec
		want Effect
	}{
		"same":             {from, None},
		"other encoding":   {v1.ProxySpec{CloudInit: v1.CloudInit{InlineBase64: "aGVsbG8="}}, None},
		"placeholder":      {from.Redacted(), None},
		"field removed":    {v1.ProxySpec{}, ReplacesInstance},
		"reference added":  {v1.ProxySpec{CloudInit: hello, AuthRef: &v1.SecretRef{Name: "n"}}, ReplacesInstance},
		"greatest of many": {v1.ProxySpec{CloudInit: hello, Port: 1, DrainTimeout: "1m"}, ReplacesInstance},
	} {
		require.Equal(t, c.want, EffectOf(from, c.to), name)
	}
}
