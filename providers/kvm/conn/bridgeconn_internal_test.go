package conn

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// readOnlyBridge discards writes.
type readOnlyBridge struct{ io.Reader }

func (readOnlyBridge) Write(p []byte) (int, error) { return len(p), nil }
func (readOnlyBridge) Close() error                { return nil }

func TestBridgeConn_DelaysEOFUntilReady(t *testing.T) {
	t.Parallel()
	openReply := []byte(frame(typeReply, statusOK, 1, ""))
	openReply[15] = procConnectOpen
	for name, c := range map[string]struct {
		input string
		waits bool
	}{
		"after the ConnectOpen reply": {string(openReply), true},
		"after another reply":         {frame(typeReply, statusOK, 1, ""), false},
		"before any reply":            {"", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				closed, readReturned := false, false
				w := newBridgeConn(readOnlyBridge{strings.NewReader(c.input)}, func(error) { closed = true })
				go func() {
					_, _ = io.Copy(io.Discard, w)
					readReturned = true
				}()
				synctest.Wait()
				require.True(t, closed)
				require.Equal(t, !c.waits, readReturned)
				close(w.ready)
				synctest.Wait()
				require.True(t, readReturned)
			})
		})
	}
}
