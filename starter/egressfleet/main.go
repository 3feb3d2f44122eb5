// Command egressfleet is the egressfleet CLI. It creates, inspects and deletes proxies, and runs a
// whole fleet on one machine.
package main

import (
	"os"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/starter/climain"
)

func main() { os.Exit(climain.Main(all.Factories())) }
