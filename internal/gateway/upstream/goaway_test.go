package upstream

import (
	"bytes"
	"math"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"

	"github.com/egressfleet/egressfleet/internal/relay"
)

// FuzzGoAwayWatch compares the watch with the framer of x/net, for reads of any size.
func FuzzGoAwayWatch(f *testing.F) {
	var notice, frames bytes.Buffer
	_ = http2.NewFramer(&notice, nil).WriteGoAway(0, http2.ErrCodeNo, nil)
	framer := http2.NewFramer(&frames, nil)
	_ = framer.WriteSettingsAck()
	_ = framer.WriteGoAway(math.MaxInt32, http2.ErrCodeNo, nil)
	_ = framer.WriteData(1, false, make([]byte, 300))
	_ = framer.WriteGoAway(3, http2.ErrCodeHTTP11Required, []byte("debug data"))
	_ = framer.WriteData(1, true, notice.Bytes())
	for size := range uint8(20) {
		f.Add(frames.Bytes(), size)
	}
	f.Fuzz(func(t *testing.T, data []byte, readSize uint8) {
		in := bytes.NewReader(data)
		reference := http2.NewFramer(nil, in)
		reference.SetMaxReadFrameSize(relay.MaxFrameSize)
		var want *goAway
		valid := 0
		for {
			frame, err := reference.ReadFrame()
			if err != nil {
				break
			}
			valid = len(data) - in.Len()
			if notice, ok := frame.(*http2.GoAwayFrame); ok {
				want = &goAway{notice.LastStreamID, notice.ErrCode}
			}
		}
		conn := &relay.PrefixedConn{Pending: data[:valid]}
		watch := &goAwayWatch{Conn: conn}
		for len(conn.Pending) > 0 {
			_, _ = watch.Read(make([]byte, int(readSize)+1))
		}
		require.Equal(t, want, watch.latest.Load())
	})
}
