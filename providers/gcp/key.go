package gcp

import (
	"crypto/x509"
	"encoding/pem"
	"regexp"
)

// oauthCodeRE matches an RFC 6749 error code. Other text could contain a secret.
var oauthCodeRE = regexp.MustCompile(`^[a-z_]{3,40}$`)

// isPrivateKey reports whether text is a PEM private key. Google's library does not check this
// until the first request.
func isPrivateKey(text string) bool {
	block, _ := pem.Decode([]byte(text))
	if block == nil {
		return false
	}
	if _, err := x509.ParsePKCS8PrivateKey(block.Bytes); err == nil {
		return true
	}
	_, err := x509.ParsePKCS1PrivateKey(block.Bytes)
	return err == nil
}
