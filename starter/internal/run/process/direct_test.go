package process

import (
	"context"
	"errors"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWatch_NamesEachProgramOnceUntilASampleFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		own := netip.MustParseAddrPort("203.0.113.1:443")
		site := netip.MustParseAddrPort("203.0.113.2:443")
		unknown := netip.MustParseAddrPort("203.0.113.3:80")
		samples := [][]Connection{
			{{"node", own}, {"node", unknown}, {"curl", unknown}},
			{{"node", site}, {"node", site}},
			{{"curl", site}, {"node", site}},
		}
		var found, unsure []Connection
		WatchDirect(t.Context(), WatchOptions{
			Sample: func() (next []Connection, _ error) {
				if len(samples) == 0 {
					return nil, errors.ErrUnsupported
				}
				next, samples = samples[0], samples[1:]
				return next, nil
			},
			IsExempt:    func(_ context.Context, address netip.AddrPort) bool { return address == own },
			Found:       func(c Connection) { found = append(found, c) },
			MayBeExempt: func(port uint16) bool { return port == 80 },
			Unsure:      func(c Connection) { unsure = append(unsure, c) },
		})
		require.Equal(t, []Connection{{"node", unknown}}, unsure)
		require.Equal(t, []Connection{{"node", site}, {"curl", site}}, found)
	})
}

func TestWatch_TakesUnderAHundredthOfTheTimeAfterTheFirstMinute(t *testing.T) {
	t.Parallel()
	for _, cost := range []time.Duration{time.Millisecond, 10 * time.Millisecond, 200 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			const length = time.Hour
			ctx, cancel := context.WithTimeout(t.Context(), length)
			defer cancel()
			began := time.Now()
			var early int
			var spent time.Duration
			WatchDirect(ctx, WatchOptions{Sample: func() ([]Connection, error) {
				if time.Since(began) < time.Minute {
					early++
				} else {
					spent += cost
				}
				<-time.After(cost)
				return nil, nil
			}})
			require.Less(t, spent, length/100)
			require.Positive(t, spent)
			require.Greater(t, early, 20)
		})
	}
}
