package runsummary

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

func withBadCertificates(count int) hosts {
	all := broadCrawl(1000)
	for i := range count {
		lost := times(i+1, runlink.Loss{Miss: runlink.MissedUnreachable, Unreached: string(proxyerr.BadCertificate)})
		lost.TLSError = fmt.Sprint("it has expired; add rule ", i)
		all[fmt.Sprint("www.old", i, ".example")] = lostAt(0, lost)
	}
	return all
}

func TestTLSErrors_AreQuotedWithTheirFixWithoutAnAlarm(t *testing.T) {
	t.Parallel()
	s := crawlOf(t, withBadCertificates(12), nil)
	require.Len(t, s.TLSErrors, 12)
	require.Equal(t, TLSError{Host: "www.old11.example", Error: "it has expired; add rule 11"}, s.TLSErrors[0])
	require.Contains(t, s.Text(), "  TLS error for www.old11.example: it has expired; add rule 11\n")
	require.Equal(t, maxShownSites, strings.Count(s.Text(), "TLS error for"))
	require.Empty(t, s.Warnings)
}
