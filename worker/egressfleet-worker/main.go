// Command egressfleet-worker is the egressfleet server. Depending on its roles, it runs workflows
// and activities, serves the API or the gateway, or checks for open proxies from an outside network.
package main

import (
	"os"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/worker/workermain"
)

func main() { os.Exit(workermain.Main(all.Factories())) }
