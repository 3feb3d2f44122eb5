package peerlist

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/keepalive"
	"github.com/egressfleet/egressfleet/internal/base/keypair"
)

// dialTLS connects to a peer whose certificate is in certificateFile, or is signed by one in that file or by one
// of the system's roots. The file is read each time, so that a renewal needs no restart.
//
// The gateways behind a Service share a certificate for the name that clients use, which is neither a Pod's address
// nor the name in gateway.peers. So the certificate may be for the name of the one in the file, or for peer.Host.
func dialTLS(ctx context.Context, peer Peer, certificateFile string) (net.Conn, error) {
	certificates, err := readCertificates(certificateFile)
	if err != nil {
		return nil, fmt.Errorf("gateway.tls.certificate: %w", err)
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	for _, certificate := range certificates {
		roots.AddCert(certificate)
	}
	dial := func(name string) (net.Conn, error) {
		dialer := tls.Dialer{
			NetDialer: keepalive.Dialer(0), // ctx has the timeout
			Config:    &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, ServerName: name},
		}
		return dialer.DialContext(ctx, "tcp", peer.Address)
	}
	if name := firstName(certificates[0]); name != "" {
		conn, err := dial(name)
		if _, otherName := errors.AsType[x509.HostnameError](err); !otherName {
			return conn, err
		}
	}
	return dial(peer.Host)
}

// firstName returns a host for which c is valid, or "" for a CA.
func firstName(c *x509.Certificate) string {
	switch {
	case len(c.DNSNames) > 0:
		return strings.Replace(c.DNSNames[0], "*", "gateway", 1)
	case len(c.IPAddresses) > 0:
		return c.IPAddresses[0].String()
	default:
		return ""
	}
}

// readCertificates returns at least one certificate, or an error.
func readCertificates(path string) ([]*x509.Certificate, error) {
	text, err := keypair.ReadPEM(path)
	if err != nil {
		return nil, err
	}
	var certificates []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certificates = append(certificates, certificate)
	}
	if len(certificates) == 0 {
		return nil, fmt.Errorf("%s has no PEM certificate", path)
	}
	return certificates, nil
}
