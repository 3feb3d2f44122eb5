// Command starter is egressfleet under its former name.
package main

import (
	"os"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/starter/climain"
)

func main() { os.Exit(climain.Main(all.Factories())) }
