package runsummary

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/runport"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestWarnings_NameAStickyIDOnlyWhereTheChangeOfExitIsDenied(t *testing.T) {
	t.Parallel()
	const exits = 3 // request n takes exit n%exits
	chance := rand.New(rand.NewPCG(1, 2))
	for name, row := range map[string]struct {
		isServed func(n int) bool
		advises  bool
	}{
		"links from one page":      {func(n int) bool { return n%exits == 0 }, true},
		"six links from each page": {func(n int) bool { return n%7%exits == 0 }, true},
		"nothing denied":           {func(int) bool { return true }, false},
		"everything denied":        {func(int) bool { return false }, false},
		"denied from some time on": {func(n int) bool { return n < 10 }, false},
		"one link from each page":  {func(n int) bool { return n < 5 || n%2 == 0 }, true},
		"most pages, by chance":    {func(int) bool { return chance.IntN(3) == 0 }, false},
		"one banned exit":          {func(n int) bool { return n%exits != 0 }, false},
	} {
		var port runport.Port
		var traffic runlink.Traffic
		for n := range 100 {
			response := runlink.Responses{Denied: 1}
			if row.isServed(n) {
				response = runlink.Responses{Served: 1}
			}
			port.Record(&runport.Result{Site: "a.example", ExitID: fmt.Sprint(n % exits), Access: response})
			traffic.Add(new(port.Take()))
			traffic.Site("a.example").Requests++
		}
		var s Summary
		s.SetTraffic(traffic, NewLedger())
		require.Equal(t, row.advises, strings.Contains(fmt.Sprint(s.Warnings), "--user session-1"), name)
	}
}
