// Package workermain is the entry point of egressfleet-worker, for a program that has provider types of its own.
// Package starter/climain is that of the CLI, which needs the same types. See docs/internals/adding-a-provider.md.
package workermain

import (
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/worker/internal/worker"
)

// Main runs the worker with the process's arguments, and returns its exit code. factories has one entry for each type
// that the providers file may name; package providers/all lists the built-in ones.
func Main(factories []registry.Factory) int { return worker.Main(factories) }
