package providers_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// plainProvider implements no optional interface.
type plainProvider struct{ providers.Provider }

type checkerCloser struct {
	plainProvider
	name   string
	closed *int
}

func (c checkerCloser) Check(context.Context) []providers.TargetStatus {
	return []providers.TargetStatus{{Target: c.name}}
}

func (c checkerCloser) Close() error {
	*c.closed++
	return errors.New("closed " + c.name)
}

// decorator exposes optional interfaces only through Unwrap.
type decorator struct{ providers.Provider }

func (d decorator) Unwrap() providers.Provider { return d.Provider }

func TestAs_SearchesDecorators(t *testing.T) {
	t.Parallel()
	inner := checkerCloser{name: "inner", closed: new(int)}
	for name, c := range map[string]struct {
		stack providers.Provider
		want  string // the target of the Checker that is found
	}{
		"in the provider itself": {inner, "inner"},
		"under one decorator":    {decorator{inner}, "inner"},
		"under two":              {decorator{decorator{inner}}, "inner"},
		"nowhere":                {decorator{plainProvider{}}, ""},
		"nil provider":           {nil, ""},
		"wrapper without Unwrap": {plainProvider{inner}, ""},
		"decorator around nil":   {decorator{nil}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			found, ok := providers.As[providers.Checker](c.stack)
			require.Equal(t, c.want != "", ok)
			if ok {
				require.Equal(t, c.want, found.Check(t.Context())[0].Target)
			}
		})
	}
}

func TestClose_ReachesWrappedCloser(t *testing.T) {
	t.Parallel()
	closed := 0
	err := providers.Close(decorator{checkerCloser{name: "inner", closed: &closed}})
	require.EqualError(t, err, "closed inner")
	require.Equal(t, 1, closed)
	require.NoError(t, providers.Close(decorator{plainProvider{}}))
}
