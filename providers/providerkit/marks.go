package providerkit

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
)

// MarkCodec stores marks in labels whose values are short or allow few characters.
//
// A value that the backend accepts is stored unchanged. Any other is stored as its digest, which
// listings can filter on, and as lower-case base32 in the labels KEY-1, KEY-2 and so on. Existing
// instances carry this format, so it must never change. Contract §6.
type MarkCodec struct {
	// MaxLength is the longest label value in bytes. It must be at least 33, the length of a digest.
	MaxLength int
	// Valid reports whether the backend stores the characters of value unchanged. It must accept
	// lower-case letters and digits.
	Valid func(value string) bool
}

var (
	partEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)
	digestRE     = regexp.MustCompile(`^x[0-9a-f]{32}$`)
)

func digest(value string) string {
	sum := sha256.Sum256([]byte(value))
	return "x" + hex.EncodeToString(sum[:16])
}

func partKey(key string, n int) string { return key + "-" + strconv.Itoa(n) }

// Value returns the label value that stands for value, for use in a listing's filter.
func (c MarkCodec) Value(value string) string {
	if len(value) <= c.MaxLength && c.Valid(value) && !digestRE.MatchString(value) {
		return value
	}
	return digest(value)
}

// Encode returns the labels that hold one mark, or none if value is empty.
func (c MarkCodec) Encode(key, value string) map[string]string {
	if value == "" {
		return map[string]string{}
	}
	labels := map[string]string{key: c.Value(value)}
	if labels[key] == value {
		return labels
	}
	for part := range slices.Chunk(partEncoding.AppendEncode(nil, []byte(value)), c.MaxLength) {
		labels[partKey(key, len(labels))] = string(part)
	}
	return labels
}

// Decode returns the value of a mark, or "" if it is absent. It fails if a part of the mark was
// changed or removed.
func (MarkCodec) Decode(labels map[string]string, key string) (string, error) {
	if !digestRE.MatchString(labels[key]) {
		return labels[key], nil
	}
	var encoded strings.Builder
	for n := 1; labels[partKey(key, n)] != ""; n++ {
		encoded.WriteString(labels[partKey(key, n)])
	}
	value, err := partEncoding.DecodeString(encoded.String())
	if err != nil || digest(string(value)) != labels[key] {
		return "", fmt.Errorf("the labels %s-N do not match the digest in %s", key, key)
	}
	return string(value), nil
}

// Marks returns the labels that hold all marks of req.
func (c MarkCodec) Marks(req providers.CreateRequest) map[string]string {
	labels := map[string]string{providers.MarkManaged: providers.MarkManagedYes}
	maps.Copy(labels, c.Encode(providers.MarkUID, req.UID))
	maps.Copy(labels, c.Encode(providers.MarkInstallation, req.Installation))
	maps.Copy(labels, c.Encode(providers.MarkOwner, req.Owner))
	maps.Copy(labels, c.Encode(providers.MarkSpec, req.SpecMark))
	return labels
}

// Instance returns an Instance with the marks in labels, and whether it has the managed mark. A
// damaged mark is left empty, so that it is never mistaken for another value.
func (c MarkCodec) Instance(labels map[string]string) (inst providers.Instance, managed bool) {
	inst.UID, _ = c.Decode(labels, providers.MarkUID)
	inst.Installation, _ = c.Decode(labels, providers.MarkInstallation)
	inst.Owner, _ = c.Decode(labels, providers.MarkOwner)
	inst.SpecMark, _ = c.Decode(labels, providers.MarkSpec)
	return inst, labels[providers.MarkManaged] == providers.MarkManagedYes
}
