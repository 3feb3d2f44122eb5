//go:build !linux && !darwin

package upstream

func unreadBytes(int) int { return 0 }
