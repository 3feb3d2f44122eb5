package kvmlab

import (
	"context"
	"errors"
	"os/exec"
	"strconv"
	"syscall"
)

const (
	// poolSize, in bytes, fits the Debian image and its guests' writes.
	poolSize = 2 << 30
	// minPoolSize avoids size 0, which tmpfs treats as unlimited.
	minPoolSize = 1 << 20
)

// FillPool shrinks the pool until it has no free space.
func (h *Host) FillPool() error {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(h.Path(PoolPath), &fs); err != nil {
		return err
	}
	used := (fs.Blocks - fs.Bfree) * uint64(fs.Bsize) //nolint:gosec // block sizes are positive
	return h.resize(max(used, minPoolSize))
}

// EmptyPool undoes FillPool.
func (h *Host) EmptyPool() error { return h.resize(poolSize) }

func (h *Host) resize(bytes uint64) error {
	_, err := h.Run(context.Background(), nil,
		"mount", "-o", "remount,size="+strconv.FormatUint(bytes, 10), PoolPath)
	return err
}

// AuthorizedKeys returns the path of a user's authorized_keys, which sshd reads at every login.
func (h *Host) AuthorizedKeys(user string) string { return h.file("authorized/" + user) }

// DropSSHConnections kills the open SSH sessions. New ones are still accepted.
func (h *Host) DropSSHConnections() error {
	_, err := h.Run(context.Background(), nil, "pkill", "-KILL", "-f", `^sshd: [^/]`)
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.ExitCode() == 1 {
		return nil // no session matched
	}
	return err
}
