package memory

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIsStable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		want, cached int
		last, bytes  float64
		stable       bool
	}{
		"first sample":            {100, 100, 0, 20e6, false},
		"unchanged":               {100, 100, 20e6, 20e6, true},
		"change within tolerance": {100, 100, 20e6, 20.02e6, true},
		"memory still falling":    {100, 100, 20.2e6, 20e6, false},
		"2% missing":              {100, 97, 20e6, 20e6, true}, // plus the gauge's lag of one
		"too many missing":        {100, 96, 20e6, 20e6, false},
		"more than expected":      {100, 101, 20e6, 20e6, true},
	} {
		require.Equal(t, c.stable, isStable(c.want, c.cached, c.last, c.bytes), name)
	}
}
