package conn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// The header of a libvirt packet: length, program, version, procedure, type, serial, status.
const (
	headerSize    = 28
	maxPacketSize = 32 << 20 // libvirt's own limit

	typeReply  = 1
	typeStream = 3

	statusOK       = 0
	statusContinue = 2

	procConnectOpen    = 1
	procVolumeUpload   = 208
	procVolumeDownload = 209
)

// maxEndedStreams limits how many finished streams are tracked. Late packets arrive soon after
// the end, so old entries can be dropped.
const maxEndedStreams = 1024

var errEarlyOverflow = errors.New("libvirt sent too much stream data before replying to the call")

var errNotLibvirt = errors.New("the peer is not libvirt")

// frameReader filters incoming packets to work around three problems in go-libvirt:
//
//   - It allocates any length that a header declares, so lengths are validated.
//   - It deadlocks on a packet for a finished stream, such as a rejected upload, so those
//     packets are dropped.
//   - It mistakes a reply that follows stream data for the end of the stream. A busy libvirtd
//     sends downloads in that order, so the data is held back until the reply arrives.
type frameReader struct {
	src        io.Reader
	header     header
	unread     []byte             // bytes ready for Read
	remaining  int                // payload bytes still to read from src
	active     map[int32]bool     // streams whose reply has arrived, by serial
	early      map[int32][]packet // stream packets received before the reply
	earlyBytes int
	ended      map[int32]bool
	endedOrder []int32 // keys of ended, oldest first
	opened     bool    // ConnectOpen succeeded
	onPacket   func()
}

type header [headerSize]byte

type packet struct {
	header  header
	payload []byte
}

func newFrameReader(src io.Reader, onPacket func()) *frameReader {
	return &frameReader{
		src: src, ended: map[int32]bool{}, active: map[int32]bool{}, early: map[int32][]packet{}, onPacket: onPacket,
	}
}

// Read returns the filtered byte stream.
func (f *frameReader) Read(p []byte) (n int, err error) {
	for len(f.unread) == 0 && f.remaining == 0 {
		if err := f.next(); err != nil {
			return 0, err
		}
	}
	if len(f.unread) > 0 {
		n = copy(p, f.unread)
		f.unread = f.unread[n:]
		return n, nil
	}
	n, err = f.src.Read(p[:min(len(p), f.remaining)])
	f.remaining -= n
	if f.remaining > 0 && errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// next reads a packet header and decides whether to forward, buffer or drop the packet.
func (f *frameReader) next() error {
	if n, err := io.ReadFull(f.src, f.header[:]); err != nil {
		if n >= 4 && !validLength(f.header[:]) {
			return notLibvirtError(f.header[:n])
		}
		return err
	}
	if !validLength(f.header[:]) {
		return notLibvirtError(f.header[:])
	}
	f.onPacket()
	h := f.header
	f.remaining = h.payload()
	switch {
	case f.isLate(h):
		n, err := io.CopyN(io.Discard, f.src, int64(f.remaining))
		f.remaining -= int(n)
		return err
	case h.isStreamCall() && h.kind() == typeStream && !f.active[h.serial()]:
		return f.bufferEarly(h)
	case h.isStreamCall() && h.kind() == typeReply:
		return f.startStream(h)
	}
	f.track(h)
	f.unread = f.header[:]
	return nil
}

// bufferEarly stores a stream packet until its call's reply arrives.
func (f *frameReader) bufferEarly(h header) error {
	f.earlyBytes += f.remaining
	if f.earlyBytes > maxPacketSize {
		return errEarlyOverflow
	}
	p, err := f.readPacket(h)
	f.early[h.serial()] = append(f.early[h.serial()], p)
	return err
}

// startStream forwards the reply to a streaming call, followed by its buffered packets. It drops
// those packets if the reply is an error.
func (f *frameReader) startStream(h header) error {
	reply, err := f.readPacket(h)
	if err != nil {
		return err
	}
	f.active[h.serial()] = h.status() == statusOK
	f.unread = append(reply.header[:], reply.payload...)
	for _, p := range f.early[h.serial()] {
		f.earlyBytes -= len(p.payload)
		if f.active[h.serial()] {
			f.track(p.header)
			f.unread = append(append(f.unread, p.header[:]...), p.payload...)
		}
	}
	delete(f.early, h.serial())
	if h.status() != statusOK {
		delete(f.active, h.serial())
	}
	return nil
}

func (f *frameReader) readPacket(h header) (packet, error) {
	p := packet{h, make([]byte, f.remaining)}
	n, err := io.ReadFull(f.src, p.payload)
	f.remaining -= n
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return p, err
}

// isLate reports whether h belongs to a finished stream.
func (f *frameReader) isLate(h header) bool {
	return f.ended[h.serial()] && (h.kind() == typeReply || h.kind() == typeStream)
}

// track records whether a forwarded packet opens the connection or ends a stream.
func (f *frameReader) track(h header) {
	if h.kind() == typeReply && h.procedure() == procConnectOpen && h.status() == statusOK {
		f.opened = true
	}
	if h.kind() == typeStream && (h.status() != statusContinue || h.payload() == 0) {
		delete(f.active, h.serial())
		f.markEnded(h.serial())
	}
}

func (f *frameReader) markEnded(serial int32) {
	if len(f.endedOrder) == maxEndedStreams {
		delete(f.ended, f.endedOrder[0])
		f.endedOrder = f.endedOrder[1:]
	}
	f.ended[serial] = true
	f.endedOrder = append(f.endedOrder, serial)
}

func (h header) word(i int) uint32 { return binary.BigEndian.Uint32(h[4*i:]) }
func (h header) payload() int      { return int(h.word(0)) - headerSize }
func (h header) procedure() uint32 { return h.word(3) }
func (h header) kind() uint32      { return h.word(4) }
func (h header) serial() int32     { return int32(h.word(5)) } //nolint:gosec // serials are signed on the client
func (h header) status() uint32    { return h.word(6) }

// isStreamCall reports whether h belongs to a streaming RPC that the provider uses.
func (h header) isStreamCall() bool {
	return h.procedure() == procVolumeUpload || h.procedure() == procVolumeDownload
}

func validLength(header []byte) bool {
	length := binary.BigEndian.Uint32(header)
	return length >= headerSize && length <= maxPacketSize
}

func notLibvirtError(prefix []byte) error {
	return fmt.Errorf("%w: received %q", errNotLibvirt, prefix)
}
