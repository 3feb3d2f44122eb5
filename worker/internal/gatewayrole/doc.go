// Package gatewayrole is the role "gateway" of a worker. It builds internal/gateway from the settings, applies their
// edits, and connects the gateway to its state on disk, its peers and the usage in Temporal.
//
// New binds the port and does all that an invalid setting can make fail. RestoreState takes over the state directory,
// so a standby calls it only after its predecessor's HandOver. Connections wait until the process begins serving.
//
// Under "egressfleet up", runs.go also serves the ports that "egressfleet run" lends to the gateway.
//
// A setting that applies while running belongs in settings.go, and any other in options.go.
package gatewayrole
