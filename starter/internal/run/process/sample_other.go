//go:build !linux

package process

import (
	"errors"
)

// Sampler returns an WatchOptions.Sample that fails.
func Sampler(*Family) func() ([]Connection, error) {
	return func() ([]Connection, error) { return nil, errors.ErrUnsupported }
}
