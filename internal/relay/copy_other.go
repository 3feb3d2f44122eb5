//go:build !linux

package relay

func (s *stream) copy() error { return s.copyPortable() }
