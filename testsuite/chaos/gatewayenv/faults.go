package gatewayenv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// FaultKind is what happened to a proxy's instance.
type FaultKind string

// Replaced and Deleted are planned, so they may fail no request.
const (
	Replaced FaultKind = "replaced"
	Deleted  FaultKind = "deleted"
	Killed   FaultKind = "killed"
	Frozen   FaultKind = "frozen"
)

func (k FaultKind) planned() bool { return k == Replaced || k == Deleted }

type fault struct {
	kind         FaultKind
	proxy        string // namespace/name
	ip           string
	replacements int // identifies the instance, since its successor may have the same address
	at           time.Time
}

func exitName(p v1.Proxy) string { return p.Metadata.Namespace + "/" + p.Metadata.Name }

// Record notes that p's instance is about to be disrupted.
func (e *Env) Record(kind FaultKind, p v1.Proxy) {
	f := fault{kind: kind, proxy: exitName(p), ip: p.Status.IP, replacements: p.Status.Replacements, at: time.Now()}
	e.observed.faults = append(e.observed.faults, f)
	e.Logf("%s: %s (%s) %s", f.at.Format(clockFormat), f.proxy, f.ip, kind)
}

// Victim waits for a slow response to start on one of the candidates and returns that proxy, so
// that a fault is sure to hit a request. It skips instances that were already disrupted.
func (e *Env) Victim(ctx context.Context, candidates []v1.Proxy) (v1.Proxy, error) {
	ctx, cancel := context.WithTimeout(ctx, SettleTimeout)
	defer cancel()
	for {
		select {
		case ip := <-e.site.slowTunnels:
			i := slices.IndexFunc(candidates, func(p v1.Proxy) bool { return p.Status.IP == ip && !e.disrupted(p) })
			if i >= 0 {
				return candidates[i], nil
			}
		case <-ctx.Done():
			return v1.Proxy{}, fmt.Errorf("waiting for a slow request to reach the site: %w", ctx.Err())
		}
	}
}

// Kill crashes p's instance.
func (e *Env) Kill(p v1.Proxy) error {
	process, err := e.process(p)
	if err != nil {
		return err
	}
	e.Record(Killed, p)
	return process.Kill()
}

// Freeze suspends p's instance, whose port still accepts connections, and later kills it. The
// pause exceeds the client's timeout, so the kill cannot rescue a gateway that never gives up.
func (e *Env) Freeze(ctx context.Context, p v1.Proxy) error {
	process, err := e.process(p)
	if err != nil {
		return err
	}
	e.Record(Frozen, p)
	return errors.Join(process.Signal(syscall.SIGSTOP), sleep.For(ctx, requestTimeout+5*time.Second), process.Kill())
}

func (e *Env) instanceDir() string { return filepath.Join(e.Dir, "instances") }

func (e *Env) process(p v1.Proxy) (*os.Process, error) {
	all, err := program.FindByDir(e.instanceDir())
	if err != nil {
		return nil, err
	}
	pids := all[path.Base(p.Status.ProviderID)]
	if len(pids) != 1 {
		return nil, fmt.Errorf("%s has %d processes, want 1", p.Status.ProviderID, len(pids))
	}
	return os.FindProcess(pids[0])
}

// killInstances cleans up after an aborted run, because local instances outlive their worker.
func (e *Env) killInstances() error {
	all, err := program.FindByDir(e.instanceDir())
	for _, pids := range all {
		for _, pid := range pids {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
	return err
}
