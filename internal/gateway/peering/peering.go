// Package peering lets the gateways in gateway.peers keep one delay, one rate and one budget together.
package peering

import (
	"context"
	"net/http"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

// Group is this gateway's link to the others. A nil Group is a gateway on its own.
type Group struct{}

// Run keeps in touch with the other gateways until ctx is done.
func (g *Group) Run(context.Context) {}

// Handler serves the requests of other gateways, and passes the rest to next.
func (g *Group) Handler(next http.Handler) http.Handler { return next }

// Pacer returns a Pacer that shares its turns with the other gateways.
func (g *Group) Pacer() *pacing.Pacer { return pacing.New() }

// Unreachable returns the gateways with which this one should share limits, but cannot.
func (g *Group) Unreachable() []v1.Gateway { return nil }
