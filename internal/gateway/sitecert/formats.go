package sitecert

import (
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// signedData is the start of a PKCS #7 message (RFC 5652, sections 3 and 5.1), as in a .p7c file.
type signedData struct {
	Type    asn1.ObjectIdentifier
	Content struct {
		Version      int
		Digests      asn1.RawValue
		Encapsulated asn1.RawValue
		Certificates asn1.RawValue `asn1:"tag:0"`
	} `asn1:"explicit,tag:0"`
}

// parseCertificates returns the certificates in a file, or none. RFC 5280 prescribes DER or PKCS #7, and some
// authorities serve PEM.
func parseCertificates(file []byte) []*x509.Certificate {
	certificates := parseDER(file)
	file = plaintext.Decode(file)
	for {
		var block *pem.Block
		block, file = pem.Decode(file)
		if block == nil {
			return certificates
		}
		certificates = append(certificates, parseDER(block.Bytes)...)
	}
}

func parseDER(der []byte) []*x509.Certificate {
	var message signedData
	if _, err := asn1.Unmarshal(der, &message); err == nil {
		der = message.Content.Certificates.Bytes
	}
	certificates, _ := x509.ParseCertificates(der)
	return certificates
}
