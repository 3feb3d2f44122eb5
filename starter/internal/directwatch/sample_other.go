//go:build !linux

package directwatch

import (
	"errors"

	"github.com/egressfleet/egressfleet/starter/internal/process"
)

// Sampler returns an Options.Sample that fails.
func Sampler(*process.Family) func() ([]Connection, error) {
	return func() ([]Connection, error) { return nil, errors.ErrUnsupported }
}
