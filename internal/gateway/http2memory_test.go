package gateway

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBuffers_SiteThatDemandsHTTP2WaitsForMemory(t *testing.T) {
	for _, clientHTTP2 := range []bool{false, true} {
		simulateSockets(t, func(t *testing.T, l *tlsLab) {
			l.opts.Limits.MaxConnections = 3
			l.clientHTTP2 = clientHTTP2
			l.requireHTTP2()
			l.start(l.exits("a")...)
			c := l.crawler(intercepted)
			start := time.Now()
			for range 7 {
				require.Equal(t, "order", c.post("order").body)
				synctest.Wait()
			}
			assert.Equal(t, 2*l.opts.Limits.AttemptTimeout, time.Since(start))
		})
	}
}
