package local

import "github.com/egressfleet/egressfleet/providers/shared/price"

var _ price.Unbilled = (*Provider)(nil)

// Unbilled marks the provider as free of charge: its instances are processes on this machine.
func (*Provider) Unbilled() {}
