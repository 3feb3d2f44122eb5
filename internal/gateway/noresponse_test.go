package gateway

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/runport"
)

var findsNoSite = squidError(http.StatusServiceUnavailable, "ERR_CONNECT_FAIL")

func TestRun_GivesAConnectionErrorIfTheSiteGivesNoResponse(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		rules string
		exit  behaviour
	}{
		"the page is unreachable":   {"[]", findsNoSite},
		"robots.txt is unreachable": {obeyRobots, findsNoSite},
		"the site hangs up":         {"[]", hangsUp},
	} {
		for _, how := range []carriage{asPlain, asIntercepted, asStreams} {
			t.Run(name+"/"+string(how), func(t *testing.T) {
				simulateRobots(t, func(t *testing.T, l *robotsLab) {
					l.useSites(row.rules)
					l.start(l.upstream("a", row.exit))
					c := l.startRun(how)
					for range 2 { // the second finds the failure of robots.txt in the cache
						_, err := c.Get(c.origin + "/page")
						require.Error(t, err)
					}
					assert.NotEmpty(t, c.port.Take().Sites[site].LatestError)
				})
			})
		}
	}
}

func TestRun_KeepsTheErrorPageOnlyForDownloaders(t *testing.T) {
	t.Parallel()
	const head = "GET http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\n"
	for headers, getsPage := range map[string]bool{
		"User-Agent: Wget/1.21.3\r\n":           true,
		"User-Agent: aria2/1.36.0\r\n":          true,
		"User-Agent: ShopBot\r\n" + wgetHeaders: true,
		"Accept-Encoding: identity\r\n":         false, // urllib3
		"Proxy-Connection: fail-on-pause\r\n":   false,
	} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.start(l.upstream("a", findsNoSite))
			assert.Equal(t, http.StatusBadGateway, l.client().roundTrip(head+headers+"\r\n").status, "outside a run")

			l.attach(new(runport.Port))
			c := l.client()
			c.send(head + headers + "\r\n")
			if got := c.rest(); getsPage {
				assert.Contains(t, got, "HTTP/1.1 502", headers)
			} else {
				assert.Empty(t, got, headers)
			}
		})
	}
}

func TestRun_LeavesItsClientNoConnectionToADeadHost(t *testing.T) {
	t.Parallel()
	for _, how := range []carriage{asIntercepted, asStreams} {
		simulateRobots(t, func(t *testing.T, l *robotsLab) {
			l.start(l.upstream("a", findsNoSite))
			c := l.startRun(how)
			_, err := c.Get(c.origin + "/page")
			require.Error(t, err)
			advance(3 * time.Second)
			assert.Zero(t, l.connections(), how)
		})
	}
}
