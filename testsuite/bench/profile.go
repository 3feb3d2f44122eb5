package main

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
)

// startProfile profiles this process into dir/NAME.cpu and dir/NAME.mem until stop is called. It
// does nothing if dir is empty. Subprocesses must profile themselves.
func startProfile(dir, name string) (stop func() error, err error) {
	if dir == "" {
		return func() error { return nil }, nil
	}
	if err := os.MkdirAll(dir, 0o750); err != nil { //nolint:gosec // a path chosen by the user
		return nil, err
	}
	cpu, err := os.Create(filepath.Join(dir, name+".cpu")) //nolint:gosec // a path chosen by the user
	if err != nil {
		return nil, err
	}
	if err := pprof.StartCPUProfile(cpu); err != nil {
		return nil, errors.Join(err, cpu.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		return errors.Join(cpu.Close(), writeAllocProfile(filepath.Join(dir, name+".mem")))
	}, nil
}

// writeAllocProfile writes all allocations since the process started.
func writeAllocProfile(path string) error {
	file, err := os.Create(path) //nolint:gosec // a path chosen by the user
	if err != nil {
		return err
	}
	runtime.GC()
	return errors.Join(pprof.Lookup("allocs").WriteTo(file, 0), file.Close())
}
