package socks5

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strconv"
)

const (
	addressIPv4 = 1
	addressName = 3
	addressIPv6 = 4

	// maxField is the longest name, user or password that a length byte can describe.
	maxField = 255
)

var errAddressType = errors.New("socks5: unknown address type")

// wire reads and writes handshake fields. After the first error it does no I/O.
type wire struct {
	rw  io.ReadWriter
	err error
	buf [maxField]byte
}

func (w *wire) write(message ...byte) {
	if w.err == nil {
		_, w.err = w.rw.Write(message)
	}
}

// read returns n bytes, which are valid until the next read and meaningless after an error.
func (w *wire) read(n byte) []byte {
	if w.err == nil {
		_, w.err = io.ReadFull(w.rw, w.buf[:n])
	}
	return w.buf[:n]
}

// readHeader reads n bytes, the first of which must be version.
func (w *wire) readHeader(version, n byte) []byte {
	header := w.read(n)
	if w.err == nil && header[0] != version {
		w.err = fmt.Errorf("socks5: the peer sent version %d instead of %d", header[0], version)
	}
	return header
}

func (w *wire) readField() string { return string(w.read(w.read(1)[0])) }

func (w *wire) readAddress(addressType byte) string {
	var host string
	switch {
	case w.err != nil:
	case addressType == addressIPv4:
		host = netip.AddrFrom4([4]byte(w.read(net.IPv4len))).String()
	case addressType == addressIPv6:
		host = netip.AddrFrom16([16]byte(w.read(net.IPv6len))).String()
	case addressType == addressName:
		host = w.readField()
	default:
		w.err = errAddressType
	}
	return net.JoinHostPort(host, strconv.Itoa(int(binary.BigEndian.Uint16(w.read(2)))))
}

func appendField(b []byte, field string) []byte {
	return append(append(b, byte(len(field)&maxField)), field...)
}

func appendAddress(b []byte, hostport string) ([]byte, error) {
	host, portText, err := net.SplitHostPort(hostport)
	if err != nil {
		return nil, fmt.Errorf("socks5: %w", err)
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("socks5: port: %w", err)
	}
	switch ip, _ := netip.ParseAddr(host); {
	case ip.Is4():
		b = append(append(b, addressIPv4), ip.AsSlice()...)
	case ip.Is6():
		b = append(append(b, addressIPv6), ip.AsSlice()...)
	case host == "" || len(host) > maxField:
		return nil, fmt.Errorf("socks5: the host has %d bytes; use 1 to %d", len(host), maxField)
	default:
		b = appendField(append(b, addressName), host)
	}
	return binary.BigEndian.AppendUint16(b, uint16(port)), nil
}
