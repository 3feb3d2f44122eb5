package conn_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"sync"
	"testing"
)

// Constants of libvirt's RPC protocol.
const (
	programRemote = 0x20008086

	procOpen      = 1
	procClose     = 2
	procLookup    = 23
	procAuthList  = 66
	procVersion   = 157
	procVolUpload = 208

	typeCall, typeReply, typeStream                = 0, 1, 3
	statusOK, statusError, statusContinue          = 0, 1, 2
	codeNoDomain, codeSystemError, codeAuthRefused = 42, 38, 45
)

type packet struct {
	proc, kind   uint32
	serial       int32
	status       uint32
	payload      []byte
	announcedLen uint32 // overrides the header's length if non-zero
}

func (p packet) bytes() []byte {
	length := uint32(28 + len(p.payload))
	if p.announcedLen != 0 {
		length = p.announcedLen
	}
	var b bytes.Buffer
	_ = binary.Write(&b, binary.BigEndian, []uint32{
		length, programRemote, 1, p.proc, p.kind, uint32(p.serial), p.status,
	})
	b.Write(p.payload)
	return b.Bytes()
}

func readPacket(from io.Reader) (p packet, err error) {
	var header [7]uint32
	if err := binary.Read(from, binary.BigEndian, &header); err != nil {
		return p, err
	}
	p = packet{proc: header[3], kind: header[4], serial: int32(header[5]), status: header[6]}
	p.payload = make([]byte, header[0]-28)
	_, err = io.ReadFull(from, p.payload)
	return p, err
}

func (p packet) reply(status uint32, payload ...byte) packet {
	return packet{proc: p.proc, kind: typeReply, serial: p.serial, status: status, payload: payload}
}

func (p packet) stream(status uint32, payload ...byte) packet {
	return packet{proc: p.proc, kind: typeStream, serial: p.serial, status: status, payload: payload}
}

func xdr(values ...any) []byte {
	var b bytes.Buffer
	for _, value := range values {
		if s, ok := value.(string); ok {
			_ = binary.Write(&b, binary.BigEndian, uint32(len(s)))
			b.WriteString(s)
			b.Write(make([]byte, (4-len(s)%4)%4))
			continue
		}
		_ = binary.Write(&b, binary.BigEndian, value)
	}
	return b.Bytes()
}

// libvirtError encodes the payload of an error reply.
func libvirtError(code uint32, message string) []byte {
	return xdr(code, uint32(7), uint32(1), message, uint32(2))
}

// libvirtd is a fake daemon that handles connection set-up. Tests add handlers for other RPCs.
type libvirtd struct {
	mu       sync.Mutex
	frozen   chan struct{} // if non-nil, replies block until it is closed
	handlers map[uint32]func(packet, func(packet))
	counts   map[uint32]int // calls by procedure
}

func newLibvirtd() *libvirtd {
	return &libvirtd{handlers: map[uint32]func(packet, func(packet)){}, counts: map[uint32]int{}}
}

// handle sets the handler for a procedure's calls and stream packets.
func (d *libvirtd) handle(proc uint32, handler func(p packet, send func(packet))) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.handlers[proc] = handler
}

// freeze simulates SIGSTOP until resume is called.
func (d *libvirtd) freeze() (resume func()) {
	frozen := make(chan struct{})
	d.mu.Lock()
	defer d.mu.Unlock()
	d.frozen = frozen
	return sync.OnceFunc(func() { close(frozen) })
}

func (d *libvirtd) calls(proc uint32) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.counts[proc]
}

// serve handles one client until it disconnects.
func (d *libvirtd) serve(client io.ReadWriteCloser) {
	defer func() { _ = client.Close() }()
	var sendMu sync.Mutex
	send := func(p packet) {
		sendMu.Lock()
		defer sendMu.Unlock()
		_, _ = client.Write(p.bytes())
	}
	for {
		p, err := readPacket(client)
		if err != nil {
			return
		}
		d.mu.Lock()
		if p.kind == typeCall {
			d.counts[p.proc]++
		}
		frozen, handler := d.frozen, d.handlers[p.proc]
		d.mu.Unlock()
		if frozen != nil {
			<-frozen
		}
		if handler == nil {
			handler = defaultHandler
		}
		handler(p, send)
	}
}

func defaultHandler(p packet, send func(packet)) {
	switch p.proc {
	case procAuthList:
		send(p.reply(statusOK, xdr(uint32(1), uint32(0))...))
	case procVersion, procHypervisor:
		send(p.reply(statusOK, xdr(uint64(9_000_000))...))
	case procLookup:
		send(p.reply(statusError, libvirtError(codeNoDomain, "Domain not found")...))
	default:
		send(p.reply(statusOK))
	}
}

// block delays replies to proc until release is called, without blocking other procedures.
func (d *libvirtd) block(t *testing.T, proc uint32) (release func()) {
	t.Helper()
	gate := make(chan struct{})
	release = sync.OnceFunc(func() { close(gate) })
	t.Cleanup(release)
	d.handle(proc, func(p packet, send func(packet)) {
		go func() {
			<-gate
			send(p.reply(statusOK, xdr(uint64(1_002_003))...))
		}()
	})
	return release
}
