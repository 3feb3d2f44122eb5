// Command worker is egressfleet-worker under its former name.
package main

import (
	"os"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/worker/workermain"
)

func main() { os.Exit(workermain.Main(all.Factories())) }
