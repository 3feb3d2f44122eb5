package lifecycle

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"strconv"
)

// Environment variables that reproduce a run.
const (
	envSeed       = "CHAOS_SEED"
	envOperations = "CHAOS_OPERATIONS"
)

const (
	defaultOperations = 800
	minOperations     = proxies // one create per proxy
)

type settings struct {
	Seed       uint64
	Operations int // planned total over all clients
}

// parseSettings reads the environment. The seed defaults to a random value.
func parseSettings(env func(string) string) (s settings, err error) {
	s.Operations = defaultOperations
	if text := env(envOperations); text != "" {
		if s.Operations, err = strconv.Atoi(text); err != nil || s.Operations < minOperations {
			return s, fmt.Errorf("%s: %q is invalid; use an integer of at least %d", envOperations, text, minOperations)
		}
	}
	if text := env(envSeed); text != "" {
		if s.Seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			return s, fmt.Errorf("%s: %q is invalid; use a non-negative integer", envSeed, text)
		}
		return s, nil
	}
	var raw [4]byte
	_, _ = rand.Read(raw[:])
	s.Seed = uint64(binary.LittleEndian.Uint32(raw[:]))
	return s, nil
}
