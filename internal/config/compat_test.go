package config

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/compat"
)

func TestCompat_Settings(t *testing.T) {
	t.Parallel()
	names := append(otherVariables(), EnvSecretPrefix+"*")
	for _, s := range settings() {
		names = append(names, s.key, s.env())
	}
	compat.CheckNames(t, "settings", names)
}
