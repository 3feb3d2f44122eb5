package rest

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"regexp"

	"github.com/egressfleet/egressfleet/api/internal/request"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

var printable = regexp.MustCompile(`^[\x20-\x7e]{1,128}$`)

func checkKey(key *string) error {
	if key == nil || printable.MatchString(*key) {
		return nil
	}
	return &v1.FieldError{
		Field: request.IdempotencyKey, Value: *key, Problem: "is not 1 to 128 printable ASCII characters",
	}
}

// requestHashBytes can be short, because a collision affects only the key's owner.
const requestHashBytes = 8

// requestID derives an update ID from the Idempotency-Key and the request's content, so that
// reusing a key for a different request does not replay the first result. Without a key the ID
// is random.
func requestID(key *string, input any) (string, error) {
	if key == nil {
		return rand.Text(), nil
	}
	content, err := json.Marshal(input) // sorts the labels
	if err != nil {
		return "", err
	}
	hash := sha256.Sum256(content)
	return *key + "-" + hex.EncodeToString(hash[:requestHashBytes]), nil
}
