package config

import (
	"testing"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/compat"
)

func TestCompat_Settings(t *testing.T) {
	t.Parallel()
	names := append(otherVariables(), v1.SecretVariablePrefix+"*")
	for _, s := range settings() {
		names = append(names, s.key, s.env())
	}
	compat.CheckNames(t, "settings", names)
}
