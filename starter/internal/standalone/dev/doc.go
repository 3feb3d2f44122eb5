// Package dev runs the demo fleet of "egressfleet dev".
//
// It writes the worker's settings (config.go), starts the processes with package supervisor (dev.go), applies the
// samples, and waits until the gateway reaches them (samples.go). Unlike "egressfleet up", it starts no process
// again: the first exit ends the run.
package dev
