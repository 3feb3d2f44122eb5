// Package codec encrypts the payloads that Temporal stores. It provides a payload codec with
// keys from files, converters that use it, and a codec server for Temporal's Web UI and CLI.
package codec

import (
	"encoding/binary"
	"errors"
	"fmt"

	"go.temporal.io/api/common/v1"
	"go.temporal.io/sdk/converter"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// The metadata of an encrypted payload. Stored in histories: never change one.
const (
	metadataCipher = "encryption-cipher"
	metadataKeyID  = "encryption-key-id"
	encoding       = "binary/encrypted"
	cipherName     = "AES-256-GCM"
)

// maxQuotedBytes limits payload metadata quoted in errors.
const maxQuotedBytes = 80

var errAltered = errors.New("the payload is corrupt, or the key file of that name has changed")

// UnknownKeyError reports a payload encrypted with a key that is not in the ring.
type UnknownKeyError struct{ ID string }

// Error names the key and the fix.
func (e *UnknownKeyError) Error() string {
	return fmt.Sprintf("the payload is encrypted with key %q, which this process does not have: "+
		"add that key file to the EGRESSFLEET_CODEC_KEYS directory", e.ID)
}

var _ converter.PayloadCodec = (*Ring)(nil)

// Encode encrypts every payload, its metadata included, with the current key and a
// random nonce. A ring without keys leaves them as they are.
func (r *Ring) Encode(payloads []*common.Payload) ([]*common.Payload, error) {
	id, key := r.encryptionKey()
	if key == nil {
		return payloads, nil
	}
	encrypted := make([]*common.Payload, len(payloads))
	for i, p := range payloads {
		plain, err := proto.Marshal(p)
		if err != nil {
			return nil, fmt.Errorf("payload %d: %w", i, err)
		}
		encrypted[i] = &common.Payload{
			Metadata: map[string][]byte{
				converter.MetadataEncoding: []byte(encoding),
				metadataCipher:             []byte(cipherName),
				metadataKeyID:              []byte(id),
			},
			Data: key.Seal(nil, nil, plain, additionalData(id)), //nolint:gosec // NewGCMWithRandomNonce makes the nonce itself
		}
	}
	return encrypted, nil
}

// Decode decrypts payloads with any key of the ring, and passes unencrypted ones through. Its
// errors name the key and fail only the workflow task, never the workflow. A missing key yields
// an *UnknownKeyError.
func (r *Ring) Decode(payloads []*common.Payload) ([]*common.Payload, error) {
	plain := make([]*common.Payload, len(payloads))
	for i, p := range payloads {
		if !IsEncrypted(p) {
			plain[i] = p
			continue
		}
		decrypted, err := r.decrypt(p)
		if err != nil {
			return nil, converter.NewWorkflowTaskFailureError(err)
		}
		plain[i] = decrypted
	}
	return plain, nil
}

// IsEncrypted reports whether p was encrypted by Encode.
func IsEncrypted(p *common.Payload) bool {
	return string(p.GetMetadata()[converter.MetadataEncoding]) == encoding
}

// IsUnreadable reports whether err is a decryption failure.
func IsUnreadable(err error) bool {
	_, ok := errors.AsType[*converter.WorkflowTaskFailureError](err)
	return ok
}

func (r *Ring) decrypt(p *common.Payload) (*common.Payload, error) {
	id := string(p.GetMetadata()[metadataKeyID])
	if got := string(p.GetMetadata()[metadataCipher]); got != cipherName {
		return nil, fmt.Errorf("payload with key %q: %s is %q, not %q",
			plaintext.Truncate(id, maxQuotedBytes), metadataCipher, plaintext.Truncate(got, maxQuotedBytes), cipherName)
	}
	key := r.decryptionKey(id)
	if key == nil {
		return nil, &UnknownKeyError{ID: plaintext.Truncate(id, maxQuotedBytes)}
	}
	raw, err := key.Open(nil, nil, p.GetData(), additionalData(id))
	if err != nil {
		return nil, fmt.Errorf("payload with key %q cannot be decrypted: %w", id, errAltered)
	}
	plain := &common.Payload{}
	if err := proto.Unmarshal(raw, plain); err != nil {
		return nil, fmt.Errorf("payload with key %q: %w", id, err)
	}
	return plain, nil
}

// additionalData encodes the metadata for authentication. Length prefixes make the encoding
// unambiguous.
func additionalData(id string) (data []byte) {
	for _, part := range []string{encoding, cipherName, id} {
		data = binary.BigEndian.AppendUint32(data, uint32(len(part))) //nolint:gosec // the parts are short
		data = append(data, part...)
	}
	return data
}
