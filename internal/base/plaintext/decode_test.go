package plaintext_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

func TestDecode_FollowsMarksAndKeepsOtherBytes(t *testing.T) {
	for file, want := range map[string]string{
		"":                         "",
		"a":                        "a",
		"\ufeffplüm\r\n":           "plüm\r\n",
		"\xff\xfea\x00\xfc\x00":    "aü",
		"\xfe\xff\x00a\x00\xfc":    "aü",
		"\ufeffa\r\n\ufeffb":       "a\r\nb",
		"a\ufeffb":                 "a\ufeffb",
		"pl\xfcm":                  "pl\xfcm",
		"\ufeffpl\xfcm":            "pl\xfcm",
		"a\x00b\x00":               "a\x00b\x00",
		"\xff\xfea\x00b":           "a\ufffd",
		"\x1f\x8b\x08\x00\xff\xfe": "\x1f\x8b\x08\x00\xff\xfe",
	} {
		assert.Equal(t, want, string(plaintext.Decode([]byte(file))), "%q", file)
	}
}
