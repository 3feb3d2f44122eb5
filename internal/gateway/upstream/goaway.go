package upstream

import (
	"encoding/binary"
	"math"
	"net"
	"sync/atomic"

	"golang.org/x/net/http2"
)

// The sizes in RFC 9113, sections 4.1 and 6.8.
const (
	frameHeaderSize = 9
	goAwaySize      = 8 // without debug data
)

// goAway is a site's notice that it is closing a connection.
type goAway struct {
	lastStream uint32 // the site has not processed later ones
	code       http2.ErrCode
}

// goAwayWatch notes the GOAWAY frames that are read from an HTTP/2 connection. net/http acts on them, but its
// errors do not export what they said.
type goAwayWatch struct {
	net.Conn
	latest atomic.Pointer[goAway]

	start    [frameHeaderSize + goAwaySize]byte // of the current frame
	position int                                // in the current frame
}

func (w *goAwayWatch) Read(p []byte) (int, error) {
	n, err := w.Conn.Read(p)
	for data := p[:n]; len(data) > 0; {
		step := min(len(data), w.knownSize()-w.position)
		if w.position < len(w.start) {
			copy(w.start[w.position:], data[:step])
		}
		w.position += step
		data = data[step:]
		if w.position == w.knownSize() {
			w.endFrame()
		}
	}
	return n, err
}

// knownSize returns the size of the current frame, or of a frame header until that is complete.
func (w *goAwayWatch) knownSize() int {
	if w.position < frameHeaderSize {
		return frameHeaderSize
	}
	return frameHeaderSize + int(binary.BigEndian.Uint32(w.start[:])>>8)
}

func (w *goAwayWatch) endFrame() {
	if http2.FrameType(w.start[3]) == http2.FrameGoAway && w.position >= len(w.start) {
		payload := w.start[frameHeaderSize:]
		w.latest.Store(&goAway{
			lastStream: binary.BigEndian.Uint32(payload) & math.MaxInt32,
			code:       http2.ErrCode(binary.BigEndian.Uint32(payload[4:])),
		})
	}
	w.position = 0
}
