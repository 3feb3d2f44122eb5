package kvmlab

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

const (
	// labEnv holds the Lab as JSON, so that a test that re-executes itself finds the same hosts.
	labEnv = "KVMLAB"
	// baseDir is on a tmpfs private to the run.
	baseDir    = "/mnt/kvmlab"
	systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

	// TargetIP is an address in the lab's own network namespace that every guest can reach. Tests may
	// listen on it, including on port 443. The guests' Squid denies the documentation ranges, so it is
	// from the range of AS112, which counts as public and exists to absorb stray traffic (RFC 7535).
	TargetIP = "192.31.196.2"
	// Network is the libvirt network on each host.
	Network = "default"
	// Pool is the storage pool on each host.
	Pool = "default"

	// PoolPath is the directory of Pool.
	PoolPath  = "/var/lib/libvirt/images"
	hostCount = 2
)

// Lab describes the running hosts. Get it from Current.
type Lab struct {
	Hosts []*Host
	Keys  Keys
}

// Keys holds the paths of SSH client files that work with every host.
type Keys struct {
	KnownHosts   string
	Root         string // logs in as root and may forward to any socket
	Bridge       string // logs in as BridgeUser and reaches only libvirt's socket
	Unauthorized string // rejected by every host
}

// BridgeUser may only use libvirt's socket, although that is equivalent to root.
const BridgeUser = "egress"

// Current returns the running lab. It fails the test unless TestMain called Main.
func Current(t *testing.T) *Lab {
	t.Helper()
	lab, err := current()
	if err != nil {
		t.Fatal(err)
	}
	return lab
}

var current = sync.OnceValues(func() (*Lab, error) {
	text, ok := os.LookupEnv(labEnv)
	if !ok {
		return nil, errors.New("there is no lab: TestMain must call kvmlab.Main")
	}
	lab := new(Lab)
	if err := json.Unmarshal([]byte(text), lab); err != nil {
		return nil, fmt.Errorf("%s: %w", labEnv, err)
	}
	return lab, nil
})

// runInside starts the lab, unless a parent process did, and runs the tests.
func runInside(m *testing.M) (int, error) {
	if _, ok := os.LookupEnv(labEnv); ok {
		return m.Run(), nil
	}
	if err := errors.Join(CheckPrerequisites(), os.Setenv("PATH", systemPath+":"+os.Getenv("PATH"))); err != nil {
		return 0, err
	}
	lab, err := start()
	if err != nil {
		return 0, err
	}
	text, err := json.Marshal(lab)
	if err != nil {
		return 0, err
	}
	if err := os.Setenv(labEnv, string(text)); err != nil {
		return 0, err
	}
	return m.Run(), nil // the hosts die with the namespaces
}

// start sets up the network, keys and hosts, and waits until the hosts are ready.
func start() (*Lab, error) {
	if err := os.MkdirAll(baseDir, 0o755); err != nil { //nolint:gosec // QEMU runs as another user
		return nil, err
	}
	for _, args := range [][]string{
		{"link", "set", "lo", "up"}, {"address", "add", TargetIP + "/32", "dev", "lo"},
	} {
		if err := run("ip", args...); err != nil {
			return nil, err
		}
	}
	lab := new(Lab)
	for i := range hostCount {
		lab.Hosts = append(lab.Hosts, newHost(i+1))
	}
	var err error
	if lab.Keys, err = generateKeys(filepath.Join(baseDir, "keys"), lab.Hosts); err != nil {
		return nil, err
	}
	return lab, lab.each(func(h *Host) error { return errors.Join(h.prepare(lab.Keys), h.boot()) })
}

// each calls do for all hosts concurrently.
func (l *Lab) each(do func(*Host) error) error {
	errs := make([]error, len(l.Hosts))
	var wg sync.WaitGroup
	for i, h := range l.Hosts {
		wg.Go(func() {
			if err := do(h); err != nil {
				errs[i] = fmt.Errorf("host %s: %w", h.Name, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
