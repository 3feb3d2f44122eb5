package gateway

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
)

// exitName is the name in an exit's certificate.
const exitName = "proxy.egressfleet.internal"

// writeExitCertificate generates a self-signed P-256 certificate like the one that `egressfleet init`
// makes for Squid. It also names 127.0.0.1, because the gateway verifies the host of a list entry.
// The key is stored beside certificateFile.
func writeExitCertificate(certificateFile string) (keypair.Files, error) {
	files := keypair.Files{Certificate: certificateFile, Key: certificateFile + ".key"}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return files, err
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: exitName},
		DNSNames:              []string{exitName},
		IPAddresses:           []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(time.Hour),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
	}
	certificateDER, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return files, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return files, err
	}
	certificatePEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificateDER})
	if err := os.WriteFile(files.Certificate, certificatePEM, 0o600); err != nil {
		return files, err
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	return files, os.WriteFile(files.Key, keyPEM, 0o600)
}

// stubTLSConfig returns the stub's side of TLS, which counts its handshakes in counter.
func stubTLSConfig(mode encryption, certificateFile string, counter *handshakeCounter) (*tls.Config, error) {
	files, err := writeExitCertificate(certificateFile)
	if err != nil {
		return nil, err
	}
	certificate, err := tls.LoadX509KeyPair(files.Certificate, files.Key)
	if err != nil {
		return nil, err
	}
	return &tls.Config{
		Certificates: []tls.Certificate{certificate},
		MinVersion:   tls.VersionTLS13,
		// Go's default would agree on ML-KEM with the gateway, which neither HAProxy nor Squid has.
		CurvePreferences:       []tls.CurveID{tls.X25519},
		SessionTicketsDisabled: mode == fullHandshakes,
		VerifyConnection:       counter.count,
	}, nil
}

// handshakes counts the TLS handshakes that a stub has served.
type handshakes struct {
	Full    int `json:"full"`
	Resumed int `json:"resumed"`
}

var errWrongHandshakes = errors.New("the TLS handshakes were not of the intended kind")

// check rejects a measurement whose handshakes do not fit mode. A subject cannot resume a session
// before it has a ticket, so the first connections of each of its clients may be full handshakes.
func (h handshakes) check(mode encryption, clients int) error {
	const firstConnections = 4 // of a client: one to each upstream, and as many spares
	intended := h.Full > 0 && h.Resumed == 0
	if mode == resumed {
		intended = h.Resumed > 0 && h.Full <= firstConnections*clients
	}
	if !intended {
		return fmt.Errorf("%w: got %d full and %d resumed, want %s", errWrongHandshakes, h.Full, h.Resumed, mode)
	}
	return nil
}

type handshakeCounter struct {
	mu     sync.Mutex
	counts handshakes
}

// count also refuses any cipher but one, so that all subjects do the same work for each byte.
func (c *handshakeCounter) count(state tls.ConnectionState) error {
	if state.CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
		return fmt.Errorf("got the cipher %s, want AES-128-GCM", tls.CipherSuiteName(state.CipherSuite))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if state.DidResume {
		c.counts.Resumed++
	} else {
		c.counts.Full++
	}
	return nil
}

func handshakesFile(certificateFile string) string { return certificateFile + ".handshakes" }

func (c *handshakeCounter) write(file string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	text, err := json.Marshal(c.counts)
	if err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o600)
}

// checkHandshakes must run after the stub has stopped, which is when it writes its counts.
func (b *testbed) checkHandshakes(mode encryption) error {
	text, err := os.ReadFile(handshakesFile(b.certificateFile()))
	if err != nil {
		return err
	}
	var counts handshakes
	if err := json.Unmarshal(text, &counts); err != nil {
		return err
	}
	return counts.check(mode, b.round.size)
}
