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
		loss := failed(runlink.ForPage, runlink.LostToError)
		loss.Unreached = string(proxyerr.BadCertificate)
		loss.Count = int64(i + 1)
		all[fmt.Sprint("www.old", i, ".example")] = &runlink.Host{
			Losses: []runlink.Loss{loss}, TLSError: fmt.Sprint("it has expired; add rule ", i),
		}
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
