//go:build !linux

package relay

import "io"

// cork does nothing here, so the FIN follows the last byte in a segment of its own.
func cork(io.Closer) {}
