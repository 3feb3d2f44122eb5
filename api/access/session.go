package access

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"strconv"
	"strings"
	"time"
)

// A session cookie has the form v1.NAME.UNIXSECONDS.CIPHERTEXT. The ciphertext is the token,
// encrypted with AES-GCM under a key derived from the token's hash.
//
// Creating a session requires the token, and decrypting one requires the file. A MAC keyed by
// the file alone would let anyone who can read the file forge a session. Sessions are stateless,
// so every process with the same file accepts them.
const (
	sessionVersion = "v1"
	sessionKeyInfo = "egressfleet session " + sessionVersion
)

// Session returns a session that expires at until, or "" if the token is unknown.
func (f *File) Session(token string, until time.Time) string {
	entry := f.current().find(token)
	if entry.grant == nil {
		return ""
	}
	return entry.session(token, until)
}

// session encrypts token under e's key without verifying it.
func (e tokenEntry) session(token string, until time.Time) string {
	aead, err := e.aead()
	if err != nil {
		return ""
	}
	header := sessionVersion + "." + e.grant.Name + "." + strconv.FormatInt(until.Unix(), 10)
	sealed := aead.Seal(nil, nil, []byte(token), []byte(header)) //nolint:gosec // the AEAD generates its own nonces
	return header + "." + base64.RawURLEncoding.EncodeToString(sealed)
}

// Resume returns a session's grant and expiry. The grant is nil if the session is invalid or
// expired, or if its token has been removed.
func (f *File) Resume(session string, now time.Time) (*Grant, time.Time) {
	tokens := f.current()
	lastDot := strings.LastIndexByte(session, '.')
	parts := strings.Split(session, ".")
	if len(parts) != 4 || parts[0] != sessionVersion {
		return nil, time.Time{}
	}
	seconds, err := strconv.ParseInt(parts[2], 10, 64)
	until := time.Unix(seconds, 0)
	if err != nil || !now.Before(until) {
		return nil, time.Time{}
	}
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(parts[3])
	if err != nil {
		return nil, time.Time{}
	}
	if e := tokens.named(parts[1]); e.grant != nil && e.verify(sealed, session[:lastDot]) {
		return e.grant, until
	}
	return nil, time.Time{}
}

// verify reports whether sealed decrypts to e's token.
func (e tokenEntry) verify(sealed []byte, header string) bool {
	aead, err := e.aead()
	if err != nil {
		return false
	}
	token, err := aead.Open(nil, nil, sealed, []byte(header))
	sum := sha256.Sum256(token)
	return err == nil && subtle.ConstantTimeCompare(sum[:], e.sum) == 1
}

func (e tokenEntry) aead() (cipher.AEAD, error) {
	const keyBytes = 32
	key, err := hkdf.Key(sha256.New, e.sum, nil, sessionKeyInfo, keyBytes)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
