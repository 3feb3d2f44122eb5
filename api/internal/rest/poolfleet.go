package rest

import (
	"context"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// PoolFleet is the part of a Fleet that manages Pools.
type PoolFleet interface {
	ApplyPool(ctx context.Context, p v1.Pool, r fleet.Request) (applied v1.Pool, created bool, err error)
	GetPool(ctx context.Context, namespace, name string) (v1.Pool, error)
	DeletePool(ctx context.Context, namespace, name string, d v1.Deletion, r fleet.Request) (v1.Pool, error)
	ScalePool(ctx context.Context, namespace, name string, s v1.Scale, r fleet.Request) (v1.Pool, error)
	RotatePool(ctx context.Context, namespace, name, reason string, r fleet.Request) (v1.Pool, error)
	PoolTimeline(ctx context.Context, namespace, name string) ([]v1.PoolEvent, error)
}
