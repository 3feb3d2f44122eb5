package seed

import (
	_ "embed" // agent.sh
	"slices"
)

//go:embed agent.sh
var agent []byte

// AgentVendorData returns a script that starts the QEMU guest agent, installing it from a
// package repository if necessary. It is a script because the user's cloud-config would override
// keys such as packages and runcmd in a vendor cloud-config. It runs before the user's scripts.
// Setting "vendor_data: {enabled: false}" in user-data disables it.
func AgentVendorData() []byte { return slices.Clone(agent) }
