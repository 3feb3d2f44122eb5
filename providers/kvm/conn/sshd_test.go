package conn_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
	"google.golang.org/grpc/test/bufconn"

	"github.com/egressfleet/egressfleet/providers/kvm/conn"
)

const address = "192.0.2.5:22"

// faults selects the failures that sshd simulates.
type faults struct {
	refuse, silent     bool // before SSH
	banner             string
	hangsInHandshake   bool
	refusesKeys        bool
	hangsInAuth        bool
	dropsInAuth        bool
	dropsInOpen        bool
	forbidsForwarding  bool
	hasNoSocket        bool
	forbidsSessions    bool
	forbidsCommands    bool
	dropsInBridge      bool
	dropsInCommand     bool
	commandStderr      string // if set, commands print it and exit with 127
	ignoresKeepalives  bool
	ignoresChannelOpen bool
}

// sshd is an in-process SSH server in front of a fake libvirtd. Its connections are in memory so
// that tests can use synctest.
type sshd struct {
	t           *testing.T
	hostKeys    []ssh.Signer
	libvirtd    *libvirtd
	serveSocket func(client io.ReadWriteCloser)                 // handles socket forwards
	runCommand  func(command string, client io.ReadWriteCloser) // handles exec requests
	dir         string

	mu         sync.Mutex
	faults     faults
	authorized ssh.PublicKey
	open       map[net.Conn]struct{}
	dials      int
	commands   []string
	sockets    []string
}

func newSSHD(t *testing.T) *sshd {
	t.Helper()
	s := &sshd{t: t, libvirtd: newLibvirtd(), dir: t.TempDir(), open: map[net.Conn]struct{}{}}
	s.serveSocket = s.libvirtd.serve
	s.runCommand = func(_ string, client io.ReadWriteCloser) { s.serveSocket(client) }
	s.hostKeys = []ssh.Signer{newKey(t, "ed25519")}
	s.writeKey()
	s.writeKnownHosts(s.hostKeys[0].PublicKey())
	return s
}

func newKey(t *testing.T, kind string) ssh.Signer {
	t.Helper()
	var key any
	var err error
	switch kind {
	case "rsa":
		key, err = rsa.GenerateKey(rand.Reader, 2048)
	case "ecdsa":
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	default:
		_, key, err = ed25519.GenerateKey(rand.Reader)
	}
	require.NoError(t, err)
	signer, err := ssh.NewSignerFromKey(key)
	require.NoError(t, err)
	return signer
}

// writeKey generates a client key and makes it the only authorised one.
func (s *sshd) writeKey() {
	s.t.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(s.t, err)
	block, err := ssh.MarshalPrivateKey(key, "")
	require.NoError(s.t, err)
	s.write("key", string(pem.EncodeToMemory(block)))
	signer, err := ssh.NewSignerFromKey(key)
	require.NoError(s.t, err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.authorized = signer.PublicKey()
}

func (s *sshd) writeKnownHosts(keys ...ssh.PublicKey) {
	s.t.Helper()
	lines := ""
	for _, key := range keys {
		lines += knownhosts.Line([]string{address}, key) + "\n"
	}
	s.write("known_hosts", lines)
}

func (s *sshd) path(name string) string { return filepath.Join(s.dir, name) }

func (s *sshd) write(name, content string) {
	s.t.Helper()
	require.NoError(s.t, os.WriteFile(s.path(name), []byte(content), 0o600))
}

func (s *sshd) config() conn.Config {
	return conn.Config{
		Host: "h1", Address: address, User: "fleet", KeyFile: s.path("key"), KnownHostsFile: s.path("known_hosts"),
		URI: "test:///default",
	}
}

// host returns a client for s that is closed when the test ends.
func (s *sshd) host(mutate ...func(*conn.Config)) *conn.Host {
	s.t.Helper()
	config := s.config()
	for _, c := range mutate {
		c(&config)
	}
	require.NoError(s.t, config.Validate())
	host := conn.New(config, conn.WithDial(s.dial))
	s.t.Cleanup(func() { require.NoError(s.t, host.Close()) })
	return host
}

// setFaults changes the faults for subsequent connections, requests and channels.
func (s *sshd) setFaults(mutate func(*faults)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	mutate(&s.faults)
}

func (s *sshd) currentFaults() faults {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.faults
}

func (s *sshd) dialled() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.dials
}

func (s *sshd) connected() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}

// dropAll closes every connection abruptly.
func (s *sshd) dropAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.open {
		_ = c.Close()
	}
}

// addrConn gives an in-memory connection a TCP remote address.
type addrConn struct{ net.Conn }

func (addrConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 5), Port: 22} }

func (s *sshd) dial(ctx context.Context, _, target string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dials++
	if s.faults.refuse {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errors.New("connect: connection refused")}
	}
	if target != address {
		return nil, errors.New("dialled " + target)
	}
	listener := bufconn.Listen(256 << 10)
	accepted := make(chan net.Conn, 1)
	go func() {
		server, err := listener.Accept()
		if err == nil {
			accepted <- server
		}
	}()
	client, err := listener.DialContext(ctx)
	if err != nil {
		return nil, err
	}
	server := <-accepted
	s.open[server] = struct{}{}
	go func() {
		s.serve(server)
		_ = server.Close()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.open, server)
	}()
	return addrConn{client}, nil
}

func (s *sshd) serve(tcp net.Conn) {
	f := s.currentFaults()
	switch {
	case f.silent:
		_, _ = io.Copy(io.Discard, tcp)
		return
	case f.banner != "":
		_, _ = io.WriteString(tcp, f.banner)
		return
	case f.hangsInHandshake:
		_, _ = io.WriteString(tcp, "SSH-2.0-slow\r\n")
		_, _ = io.Copy(io.Discard, tcp)
		return
	}
	server, channels, requests, err := ssh.NewServerConn(tcp, s.server(tcp))
	if err != nil {
		return
	}
	go s.serveKeepalives(requests)
	for channel := range channels {
		if !s.currentFaults().ignoresChannelOpen {
			go s.bridge(channel)
		}
	}
	_ = server.Wait()
}

func (s *sshd) server(tcp net.Conn) *ssh.ServerConfig {
	config := &ssh.ServerConfig{PublicKeyCallback: func(_ ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
		f := s.currentFaults()
		if f.dropsInAuth {
			_ = tcp.Close()
		}
		if f.hangsInAuth {
			_, _ = io.Copy(io.Discard, tcp)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if f.refusesKeys || string(key.Marshal()) != string(s.authorized.Marshal()) {
			return nil, errors.New("no")
		}
		return nil, nil
	}}
	config.KeyExchanges = []string{ssh.KeyExchangeCurve25519} // the cheapest
	for _, key := range s.hostKeys {
		config.AddHostKey(key)
	}
	return config
}

func (s *sshd) serveKeepalives(requests <-chan *ssh.Request) {
	for request := range requests {
		if !s.currentFaults().ignoresKeepalives {
			_ = request.Reply(false, nil) // as OpenSSH does
		}
	}
}

func (s *sshd) bridge(request ssh.NewChannel) {
	f := s.currentFaults()
	forward := request.ChannelType() == "direct-streamlocal@openssh.com"
	switch {
	case forward && f.forbidsForwarding, !forward && f.forbidsSessions:
		_ = request.Reject(ssh.Prohibited, "open failed")
		return
	case f.dropsInBridge:
		s.dropAll()
		return
	case forward && f.hasNoSocket:
		_ = request.Reject(ssh.ConnectionFailed, "open failed")
		return
	}
	channel, requests, err := request.Accept()
	if err != nil {
		return
	}
	if forward {
		go ssh.DiscardRequests(requests)
		var target struct {
			Path, Reserved string
			Number         uint32
		}
		_ = ssh.Unmarshal(request.ExtraData(), &target)
		s.mu.Lock()
		s.sockets = append(s.sockets, target.Path)
		s.mu.Unlock()
		s.serveChannel(channel, s.serveSocket)
		return
	}
	s.session(channel, requests)
}

func (s *sshd) session(channel ssh.Channel, requests <-chan *ssh.Request) {
	for request := range requests {
		if s.currentFaults().dropsInCommand {
			s.dropAll()
			return
		}
		if request.Type != "exec" || s.currentFaults().forbidsCommands {
			_ = request.Reply(false, nil)
			continue
		}
		var line struct{ Command string }
		_ = ssh.Unmarshal(request.Payload, &line)
		s.mu.Lock()
		s.commands = append(s.commands, line.Command)
		s.mu.Unlock()
		_ = request.Reply(true, nil)
		if stderr := s.currentFaults().commandStderr; stderr != "" {
			_, _ = io.WriteString(channel.Stderr(), stderr)
			_, _ = channel.SendRequest("exit-status", false, ssh.Marshal(struct{ Status uint32 }{127}))
			_ = channel.Close()
			continue
		}
		go s.serveChannel(channel, func(client io.ReadWriteCloser) { s.runCommand(line.Command, client) })
	}
}

func (s *sshd) serveChannel(client io.ReadWriteCloser, serve func(io.ReadWriteCloser)) {
	if s.currentFaults().dropsInOpen {
		s.dropAll()
		return
	}
	serve(client)
}
