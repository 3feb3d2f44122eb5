// Package climain is the entry point of the egressfleet CLI, for a program with providers of its own.
//
//	func main() { os.Exit(climain.Main(append(all.Factories(), mine))) }
//
// Build a worker with the same factories from package workermain, and install it as egressfleet-worker in the CLI's
// directory. See docs/internals/adding-a-provider.md.
package climain

import (
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/cli"
	"github.com/egressfleet/egressfleet/starter/internal/providertype/builtin"
)

// Main runs the command in os.Args and returns its exit code. factories must have one factory for each type of provider
// that the fleet uses or has used. Main handles the process's signals, and may change its working directory.
func Main(factories []registry.Factory) int { return cli.Main(builtin.Table(factories)) }
