package ca

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
)

const certificateBlock = "CERTIFICATE"

// SiteRoots returns the system's roots together with the certificates in the text of a PEM file.
func SiteRoots(text []byte) (*x509.CertPool, error) {
	certificates, err := parseCertificates(text)
	if err != nil {
		return nil, err
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		return nil, fmt.Errorf("read the system's roots: %w", err)
	}
	for _, c := range certificates {
		roots.AddCert(c)
	}
	return roots, nil
}

// parseCertificates returns every certificate in text, and at least one. It ignores comments and
// other blocks. Unlike encoding/pem, it does not skip a damaged certificate.
func parseCertificates(text []byte) ([]*x509.Certificate, error) {
	begin, end := []byte("-----BEGIN "+certificateBlock+"-----"), []byte("-----END "+certificateBlock+"-----")
	parts := bytes.Split(text, begin)[1:]
	if len(parts) == 0 {
		return nil, errors.New("the file holds no certificate; use a PEM file with a BEGIN CERTIFICATE line")
	}
	certificates := make([]*x509.Certificate, len(parts))
	for i, part := range parts {
		// If joined files lacked their last line ends, the next one begins on the line of END.
		body, _, hasEnd := bytes.Cut(part, end)
		block, _ := pem.Decode(slices.Concat(begin, body, end))
		if !hasEnd || block == nil || block.Type != certificateBlock {
			return nil, fmt.Errorf("certificate %d is cut short or is not valid PEM; copy it again", i+1)
		}
		var err error
		if certificates[i], err = x509.ParseCertificate(block.Bytes); err != nil {
			return nil, fmt.Errorf("certificate %d is invalid: %w; replace or remove it", i+1, err)
		}
	}
	if bytes.Count(text, end) > len(parts) {
		return nil, errors.New("a certificate lacks its BEGIN CERTIFICATE line; copy it again")
	}
	return certificates, nil
}
