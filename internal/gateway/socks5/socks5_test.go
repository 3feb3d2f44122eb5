package socks5_test

import (
	"bytes"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/proxy"

	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
)

const (
	offerAnonymous = "\x05\x01\x00"
	offerBoth      = "\x05\x02\x00\x02"
	useAnonymous   = "\x05\x00"
	usePassword    = "\x05\x02"
	useNone        = "\x05\xff"
	annPlum        = "\x01\x03ann\x04plum"
	loginOK        = "\x01\x00"
	loginRefused   = "\x01\x01"
	nameAddress    = "\x03\x06a.test\x01\xbb"
	connectName    = "\x05\x01\x00" + nameAddress
	unbound        = "\x00\x01\x00\x00\x00\x00\x00\x00"
	success        = "\x05\x00" + unbound
)

// peer plays back fixed input and records the output.
type peer struct {
	io.Reader
	out bytes.Buffer
}

func newPeer(input string) *peer { return &peer{Reader: strings.NewReader(input)} }

func (p *peer) Write(b []byte) (int, error) { return p.out.Write(b) }

func (p *peer) unread() string {
	rest, _ := io.ReadAll(p)
	return string(rest)
}

func isAnn(user, password string) bool { return user == "ann" && password == "plum" }

func TestAccept_RespondsWithoutReadingAhead(t *testing.T) {
	for name, test := range map[string]struct {
		anonymous bool
		in, out   string
		err       error
	}{
		"anonymous":          {true, offerAnonymous + connectName, useAnonymous, nil},
		"password preferred": {true, offerBoth + annPlum + connectName, usePassword + loginOK, nil},
		"login required":     {false, offerAnonymous, useNone, socks5.ErrAuth},
		"no methods":         {true, "\x05\x00", useNone, socks5.ErrAuth},
		"GSSAPI":             {true, "\x05\x01\x01", useNone, socks5.ErrAuth},
		"wrong password":     {true, offerBoth + "\x01\x03ann\x01x", usePassword + loginRefused, socks5.ErrAuth},
		"empty login":        {true, offerBoth + "\x01\x00\x00", usePassword + loginRefused, socks5.ErrAuth},
		"UDP": {
			true, offerAnonymous + "\x05\x03\x00" + nameAddress, useAnonymous + "\x05\x07" + unbound,
			socks5.CommandNotSupported,
		},
		"unknown address type": {
			true, offerAnonymous + "\x05\x01\x00\x09", useAnonymous + "\x05\x08" + unbound, socks5.AddressTypeNotSupported,
		},
	} {
		t.Run(name, func(t *testing.T) {
			client := newPeer(test.in + "payload")
			_, err := socks5.Accept(client, test.anonymous, isAnn)
			require.ErrorIs(t, err, test.err)
			require.Equal(t, test.out, client.out.String())
			require.Equal(t, "payload", client.unread())
		})
	}
}

func TestConnect_AcceptsAnyBoundAddressWithoutReadingAhead(t *testing.T) {
	for _, reply := range []string{success, "\x05\x00\x00" + nameAddress, "\x05\x00\x00\x04" + strings.Repeat("x", 18)} {
		server := newPeer(useAnonymous + reply + "payload")
		require.NoError(t, socks5.Connect(server, "ann", "plum", "a.test:443"))
		require.Equal(t, offerBoth+connectName, server.out.String())
		require.Equal(t, "payload", server.unread())
	}
}

func TestConnect_ReportsRefusals(t *testing.T) {
	for in, want := range map[string]error{
		useNone:                             socks5.ErrAuth,
		usePassword + loginRefused:          socks5.ErrAuth,
		useAnonymous + "\x05\x05" + unbound: socks5.ConnectionRefused,
		useAnonymous + "\x05\x04":           socks5.HostUnreachable,
		useAnonymous + "\x05\xf0":           socks5.Reply(0xf0),
	} {
		err := socks5.Connect(newPeer(in), "ann", "plum", "a.test:443")
		require.ErrorIs(t, err, want)
		require.ErrorContains(t, err, "socks5: ")
	}
	require.ErrorIs(t, socks5.Connect(newPeer(usePassword), "", "", "a.test:443"), socks5.ErrAuth)
}

func TestConnect_RejectsFieldsThatDoNotFit(t *testing.T) {
	long := strings.Repeat("x", 256)
	for _, args := range [][3]string{
		{long, "p", "a:1"}, {"u", long, "a:1"}, {"u", "p", long + ":1"}, {"u", "p", "a:65536"}, {"u", "p", "a"},
	} {
		require.Error(t, socks5.Connect(newPeer(usePassword+loginOK+success), args[0], args[1], args[2]))
	}
}

func TestHandshake_RejectsOtherVersions(t *testing.T) {
	for _, in := range []string{"\x04\x01\x00", offerBoth + connectName, offerAnonymous + annPlum} {
		_, err := socks5.Accept(newPeer(in), true, isAnn)
		require.ErrorContains(t, err, "version")
	}
	require.ErrorContains(t, socks5.Connect(newPeer("HTTP/1.1 400"), "", "", "a.test:443"), "version")
}

func TestHandshake_FailsWhenTruncated(t *testing.T) {
	const fromClient, fromServer = offerBoth + annPlum + connectName, usePassword + loginOK + success
	for n := range len(fromClient) {
		_, err := socks5.Accept(newPeer(fromClient[:n]), true, isAnn)
		require.ErrorContains(t, err, "EOF", n)
	}
	for n := range len(fromServer) {
		require.ErrorContains(t, socks5.Connect(newPeer(fromServer[:n]), "ann", "plum", "a.test:443"), "EOF", n)
	}
}

type pipeDialer struct{ conn net.Conn }

func (d pipeDialer) Dial(_, _ string) (net.Conn, error) { return d.conn, nil }

// serveXNet serves the client of x/net/proxy, and returns its bytes and its error.
func serveXNet(t *testing.T, hostport string, reply socks5.Reply) (string, error) {
	t.Helper()
	client, server := net.Pipe()
	var sent bytes.Buffer
	go func() {
		got, err := socks5.Accept(struct {
			io.Reader
			io.Writer
		}{io.TeeReader(server, &sent), server}, false, isAnn)
		assert.NoError(t, err)
		assert.Equal(t, hostport, got)
		_ = socks5.WriteReply(server, reply) // the client reads only part of a refusal
	}()
	dialer, err := proxy.SOCKS5("tcp", "pipe:1", &proxy.Auth{User: "ann", Password: "plum"}, pipeDialer{client})
	require.NoError(t, err)
	_, err = dialer.Dial("tcp", hostport)
	return sent.String(), err
}

func TestHandshake_AgreesWithXNet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, hostport := range []string{"a.test:443", "192.0.2.1:80", "[2001:db8::1]:65535"} {
			sent, err := serveXNet(t, hostport, socks5.Succeeded)
			require.NoError(t, err)
			server := newPeer(usePassword + loginOK + success)
			require.NoError(t, socks5.Connect(server, "ann", "plum", hostport))
			require.Equal(t, sent, server.out.String())
		}
		for reply := socks5.NotAllowed; reply <= socks5.AddressTypeNotSupported; reply++ {
			_, err := serveXNet(t, "a.test:443", reply)
			require.ErrorContains(t, err, strings.TrimPrefix(reply.Error(), "socks5: "))
		}
	})
}

func TestHandshake_CarriesEmptyAndLongLoginsByteByByte(t *testing.T) {
	long := strings.Repeat("x", 255)
	for _, login := range [][2]string{{"", "plum"}, {"ann", ""}, {long, long}} {
		server := newPeer(usePassword + loginOK + success)
		require.NoError(t, socks5.Connect(server, login[0], login[1], long+":1"))
		hostport, err := socks5.Accept(&peer{Reader: iotest.OneByteReader(&server.out)}, false,
			func(user, password string) bool { return login == [2]string{user, password} })
		require.NoError(t, err)
		require.Equal(t, long+":1", hostport)
	}
}

func FuzzAccept(f *testing.F) {
	f.Add(offerBoth + annPlum + connectName)
	f.Add(offerAnonymous + connectName)
	f.Fuzz(func(t *testing.T, in string) {
		client := newPeer(in)
		if _, err := socks5.Accept(client, false, isAnn); err == nil {
			require.Contains(t, in, annPlum)
			require.Equal(t, usePassword+loginOK, client.out.String())
		}
	})
}

func FuzzConnect(f *testing.F) {
	f.Add(usePassword + loginOK + success)
	f.Add(useAnonymous + "\x05\x00\x00" + nameAddress + "payload")
	f.Fuzz(func(t *testing.T, in string) {
		server := newPeer(in)
		if socks5.Connect(server, "ann", "plum", "a.test:443") == nil {
			shorter := in[:len(in)-len(server.unread())-1]
			require.Error(t, socks5.Connect(newPeer(shorter), "ann", "plum", "a.test:443"), "read past the handshake")
		}
	})
}
