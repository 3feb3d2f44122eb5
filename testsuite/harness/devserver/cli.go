package devserver

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// makeVariable is set by the Makefile, and so in CI. Every test must then run, and on the pinned Temporal.
const makeVariable = "TEST_UNDER_MAKE"

// ErrNoTemporal means that a test should be skipped. It is never returned under make.
var ErrNoTemporal = errors.New("this needs Temporal, in bin/ or on PATH; `make test` builds it")

// CLI returns the path of bin/temporal. If that is missing outside make, it returns a suitable Temporal CLI on PATH.
func CLI() (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	return chooseCLI(root, findOnPath)
}

// Need skips a test if there is no Temporal. Under make, it fails the test instead.
func Need(t *testing.T) {
	t.Helper()
	_, err := CLI()
	if errors.Is(err, ErrNoTemporal) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func chooseCLI(root string, findOther func() (string, error)) (string, error) {
	pinned := filepath.Join(root, "bin", "temporal")
	_, err := os.Stat(pinned)
	if err == nil {
		return pinned, nil
	}
	if os.Getenv(makeVariable) != "" {
		return "", fmt.Errorf("%w: build it with `make tool-temporal`", err)
	}

	// Unlike findOther, this runs for each test, so the go command sees that the result depends on PATH.
	if _, err := exec.LookPath("temporal"); err != nil {
		return "", ErrNoTemporal
	}
	return findOther()
}

// findOnPath applies the product's own rule, which passes over a Temporal that is too old. That rule is internal to
// the CLI, so it is run as a command.
var findOnPath = sync.OnceValues(func() (string, error) {
	const command = "github.com/egressfleet/egressfleet/starter/internal/companion/findtemporal"
	out, err := exec.CommandContext(context.Background(), "go", "run", command).Output()
	if err != nil {
		return "", fmt.Errorf("go run %s: %w", command, err)
	}
	path := strings.TrimSpace(string(out))
	if path == "" {
		return "", ErrNoTemporal
	}
	return path, nil
})
