//go:build !linux && !darwin

package relay

func unreadBytes(int) int { return 0 }
