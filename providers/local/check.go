package local

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/providers"
)

// ReasonExecutableMissing means the proxy executable does not exist or cannot be run.
const ReasonExecutableMissing = "ExecutableMissing"

const checkTimeout = 5 * time.Second

// Check reports whether an instance could be created now. Its only target is the instances
// directory.
func (p *Provider) Check(ctx context.Context) []providers.TargetStatus {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	result := make(chan providers.TargetStatus, 1)
	go func() { result <- p.check(ctx) }() // a hung disk must not block the caller
	select {
	case status := <-result:
		return []providers.TargetStatus{status}
	case <-ctx.Done():
		return []providers.TargetStatus{p.status(ctx.Err())}
	}
}

func (p *Provider) check(ctx context.Context) providers.TargetStatus {
	if err := ctx.Err(); err != nil {
		return p.status(err)
	}
	exists, err := p.store.rootExists()
	if err != nil {
		return p.status(err)
	}
	if err := checkWritable(p.store.root); err != nil {
		return p.status(err)
	}
	if err := checkExecutable(p.executable); err != nil {
		return providers.TargetStatus{
			Target: p.store.root, Reason: ReasonExecutableMissing, Message: err.Error(),
		}
	}
	status := p.status(nil)
	if status.Details, err = p.details(ctx, exists); err != nil {
		return p.status(err)
	}
	return status
}

func (p *Provider) status(err error) providers.TargetStatus {
	s := providers.TargetStatus{Target: p.store.root, Ready: err == nil, Reason: providers.ReasonReachable}
	if err == nil {
		return s
	}
	s.Message = err.Error()
	switch {
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		s.Reason = providers.ReasonTimeout
	case errors.Is(err, os.ErrPermission), errors.Is(err, unix.EROFS):
		s.Reason = providers.ReasonForbidden
	default:
		s.Reason = providers.ReasonUnreachable
	}
	return s
}

// checkWritable tests for write access without writing. If root does not exist yet, it tests the
// nearest existing ancestor.
func checkWritable(root string) error {
	for path := root; ; path = filepath.Dir(path) {
		err := unix.Access(path, unix.W_OK|unix.X_OK)
		if err == nil {
			return nil
		}
		if !isNotExist(err) || path == filepath.Dir(path) {
			return &os.PathError{Op: "write", Path: path, Err: err}
		}
	}
}

// details returns the instance count and remaining capacity.
func (p *Provider) details(ctx context.Context, exists bool) (map[string]string, error) {
	details := map[string]string{
		"addressRange": p.addresses.prefix.String(),
		"instances":    "0",
	}
	used := 0
	if exists {
		taken, err := p.claims(ctx, "")
		if err != nil {
			return nil, err
		}
		used = len(taken)
		details["instances"] = strconv.Itoa(sum(taken))
	}
	if p.addresses.single() {
		details["mode"] = "one address, one instance per port"
	} else {
		details["mode"] = "one address per instance"
		details["freeAddresses"] = strconv.Itoa(max(0, p.addresses.capacity()-used))
	}
	return details, nil
}

func sum(claims map[netip.AddrPort]int) int {
	total := 0
	for _, n := range claims {
		total += n
	}
	return total
}
