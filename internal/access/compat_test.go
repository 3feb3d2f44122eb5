package access

import (
	"reflect"
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/compat"
)

func TestCompat_TokenFileKeys(t *testing.T) {
	t.Parallel()
	var keys []string
	for field := range reflect.TypeFor[tokenConfig]().Fields() {
		if key := field.Tag.Get("json"); key != "" {
			keys = append(keys, key)
		}
	}
	compat.CheckNames(t, "token-keys", keys)
}
