// Package all lists the built-in provider types.
package all

import (
	"context"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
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
		registry.NewFactory(local.Type, newLocal),
		registry.NewFactory(kvm.Type, newKVM),
		registry.NewFactory(gcp.Type, newGCP),
		registry.NewFactory(aws.Type, newAWS),
		registry.NewFactory(hetzner.Type, newHetzner),
		registry.NewFactory(kubernetes.Type, newKubernetes),
	}
}

func newKubernetes(ctx context.Context, env registry.Env, cfg kubernetes.Config) (*kubernetes.Provider, error) {
	return kubernetes.New(ctx, env.Name, env.Installation, cfg)
}

func newAWS(ctx context.Context, env registry.Env, cfg aws.Config) (*aws.Provider, error) {
	return aws.New(ctx, env.Name, env.Installation, cfg)
}

func newLocal(ctx context.Context, env registry.Env, cfg local.Config) (providers.Provider, error) {
	return local.New(ctx, env.Name, env.Installation, cfg)
}

func newKVM(ctx context.Context, env registry.Env, cfg kvm.Config) (*kvm.Provider, error) {
	return kvm.New(ctx, env.Name, env.Installation, cfg)
}

func newGCP(ctx context.Context, env registry.Env, cfg gcp.Config) (*gcp.Provider, error) {
	return gcp.New(ctx, env.Name, env.Installation, cfg)
}

func newHetzner(ctx context.Context, env registry.Env, cfg hetzner.Config) (*hetzner.Provider, error) {
	return hetzner.New(ctx, env.Name, env.Installation, cfg)
}
