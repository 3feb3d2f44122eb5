// Command kvmlab prepares for `make test-integration-kvm`. "check" reports missing
// prerequisites, and "images" builds the guest images into the user's cache.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/egressfleet/egressfleet/testsuite/harness/kvmlab"
	"github.com/egressfleet/egressfleet/testsuite/harness/kvmlab/image"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "kvmlab:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 1 && args[0] == "check" {
		return kvmlab.CheckPrerequisites()
	}
	if len(args) == 1 && args[0] == "images" {
		return images(ctx)
	}
	return fmt.Errorf("invalid arguments %q; use check or images", args)
}

func images(ctx context.Context) error {
	cache, err := image.Cache()
	if err != nil {
		return err
	}
	for _, i := range image.All() {
		if _, err := i.Build(ctx, cache, os.Stderr); err != nil {
			return err
		}
	}
	return nil
}
