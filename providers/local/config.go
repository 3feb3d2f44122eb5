package local

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
)

// Config configures a local provider.
type Config struct {
	// Dir stores the provider's state, in a subdirectory named after the provider. It is
	// required and must be on a local disk. A relative path is resolved against the working
	// directory.
	Dir string `json:"dir"`
	// AddressRange is the CIDR within 127.0.0.0/8 that instances take their addresses
	// from. Default 127.64.0.0/10 on Linux, 127.0.0.1/32 elsewhere.
	AddressRange string `json:"addressRange"`
	// Executable is run as "<executable> local-instance --dir <dir>" and must call Main. The
	// default is the current executable.
	Executable string `json:"executable"`
}

const (
	linuxRange         = "127.64.0.0/10" // Linux routes all of 127.0.0.0/8 to loopback
	singleAddressRange = "127.0.0.1/32"  // other systems configure only this address by default
)

// settings is a validated Config with defaults applied.
type settings struct {
	dir        string // absolute
	addresses  addressRange
	executable string // absolute
}

// resolve validates c and applies defaults. It creates no files.
func (c Config) resolve() (settings, error) {
	dir, err := resolveDir(c.Dir)
	if err != nil {
		return settings{}, err
	}
	if c.AddressRange == "" {
		c.AddressRange = defaultRange()
	}
	addresses, err := parseRange(c.AddressRange)
	if err != nil {
		return settings{}, fmt.Errorf("addressRange: %q %w", c.AddressRange, err)
	}
	executable, err := resolveExecutable(c.Executable)
	if err != nil {
		return settings{}, err
	}
	return settings{dir: dir, addresses: addresses, executable: executable}, nil
}

func defaultRange() string {
	if runtime.GOOS == "linux" {
		return linuxRange
	}
	return singleAddressRange
}

func resolveDir(dir string) (string, error) {
	if dir == "" {
		return "", errors.New(`dir: "" must name a directory`)
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return "", fmt.Errorf("dir: %q: %w", dir, err)
	}
	// The first Create creates a missing directory.
	if info, err := os.Stat(abs); err == nil && !info.IsDir() {
		return "", fmt.Errorf("dir: %q is not a directory", dir)
	}
	return abs, nil
}

func resolveExecutable(path string) (string, error) {
	if path == "" {
		return os.Executable()
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return "", fmt.Errorf("executable: %q: %w", path, err)
	}
	return abs, checkExecutable(abs)
}

// checkExecutable returns an error unless path is an executable regular file.
func checkExecutable(path string) error {
	const anyExecute = 0o111
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("executable: %w", err)
	}
	if !info.Mode().IsRegular() || info.Mode().Perm()&anyExecute == 0 {
		return fmt.Errorf("executable: %q is not an executable file", path)
	}
	return nil
}
