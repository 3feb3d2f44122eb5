// Package all lists the built-in provider types.
package all

import (
	"context"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
	"github.com/egressfleet/egressfleet/providers/digitalocean"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/providers/hetzner"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
	"github.com/egressfleet/egressfleet/providers/kvm"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
)

// Factories returns one factory per provider type, in the order of the docs.
func Factories() []registry.Factory {
	return []registry.Factory{
		factory(local.Type, local.New),
		factory(kvm.Type, kvm.New),
		factory(gcp.Type, gcp.New),
		factory(aws.Type, aws.New),
		factory(hetzner.Type, hetzner.New),
		factory(digitalocean.Type, digitalocean.New),
		factory(kubernetes.Type, kubernetes.New),
	}
}

func factory[C any, P providers.Provider](
	typ string, construct func(ctx context.Context, name, installation string, cfg C) (P, error),
) registry.Factory {
	return registry.NewFactory(typ, func(ctx context.Context, env registry.Env, cfg C) (P, error) {
		return construct(ctx, env.Name, env.Installation, cfg)
	})
}
