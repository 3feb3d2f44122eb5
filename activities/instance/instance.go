// Package instance implements the activities that create, watch and delete one proxy's instance.
package instance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"

	"go.temporal.io/sdk/activity"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/internal/sweepturn"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/activities/secrets"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// Activities exposes each provider call as an activity.
type Activities struct {
	// Lookup returns a configured provider. The caller calls release exactly once, after its
	// last use, because the provider may then be closed.
	Lookup func(name string) (p providers.Provider, release func(), ok bool)
	// Installation is the DNS label that marks the instances of this installation.
	Installation string
	// SecretsDir optionally holds secrets as <name>/<key>.
	SecretsDir string
	// Getenv optionally reads the variables named by secrets.Variable.
	Getenv func(string) string
	// LoginsDir optionally keeps earlier logins, so that the instances that still have one can be probed.
	LoginsDir string
	// HasProbeTarget reports whether a provider has a default probe target; nil for none.
	HasProbeTarget func(provider string) bool
	// SweepTurns is shared by the sweeps of a worker.
	SweepTurns sweepturn.Turns

	listingGates sync.Map // by provider
	secrets      secrets.Store
	secretsOnce  sync.Once
	preparing    prepareLimiter
}

// CreateInput is the input of CreateInstance. It is stored in history, so it holds user data
// only if the spec has it inline.
type CreateInput struct {
	Provider  string              `json:"provider"`
	UID       string              `json:"uid"`
	Attempt   int                 `json:"attempt"`
	Owner     string              `json:"owner"`
	Labels    map[string]string   `json:"labels,omitempty"`
	SpecMark  string              `json:"specMark"`
	Placement providers.Placement `json:"placement,omitzero"`
	CloudInit v1.CloudInit        `json:"cloudInit,omitzero"`
	// Digest is the expected SHA-256 of the secretRef's content.
	Digest string `json:"digest,omitempty"`
	Port   int    `json:"port"`
	// AuthRef is the spec's authRef, and LoginDigest the expected digest of its content.
	AuthRef     *v1.SecretRef `json:"authRef,omitempty"`
	LoginDigest string        `json:"loginDigest,omitempty"`
}

// CreateResult is the result of CreateInstance.
type CreateResult struct {
	ID string `json:"id"`
}

// Ref identifies an instance by provider and ID.
type Ref struct {
	Provider string `json:"provider"`
	ID       string `json:"id"`
	// UID, if set, makes GetInstance check a NotFound against the provider's listing.
	UID string `json:"uid,omitempty"`
	// Deleting extends that check to Permanent errors, which also end a deletion.
	Deleting bool `json:"deleting,omitempty"`
}

// FindInput is the input of FindInstance.
type FindInput struct {
	Provider string `json:"provider"`
	UID      string `json:"uid"`
}

// Observation is the state of an instance at its backend. Exactly one of Instance, Gone and
// CreateFailed is set.
type Observation struct {
	Instance *providers.Instance `json:"instance,omitempty"`
	Gone     bool                `json:"gone,omitempty"`
	// CreateFailed is the error of a create that was accepted and failed later.
	CreateFailed *providererr.Fault `json:"createFailed,omitempty"`

	// Mark is the spec mark of Instance, if it has a readable one.
	Mark *SpecMark `json:"mark,omitempty"`
	// HasProbeTarget reports whether the provider has a default probe target.
	HasProbeTarget bool `json:"hasProbeTarget,omitempty"`
	// Unlisted means that a complete listing confirms Gone. StillListed means that a listing,
	// even a partial one, contradicts it.
	Unlisted    bool `json:"unlisted,omitempty"`
	StillListed bool `json:"stillListed,omitempty"`
}

// SpecMark is the part of an instance's spec mark that the workflow compares.
type SpecMark struct {
	v1.InstanceSpec
	SpecHash    string         `json:"specHash"`
	LoginDigest string         `json:"loginDigest,omitempty"`
	Certificate v1.Certificate `json:"certificate,omitzero"`
}

// ParseSpecMark returns nil for a missing or unreadable mark.
func ParseSpecMark(text string) *SpecMark {
	var m SpecMark
	if json.Unmarshal([]byte(text), &m) != nil || m.SpecHash == "" {
		return nil
	}
	return &m
}

// CreateInstance creates an instance and returns its ID. It is idempotent per UID.
func (a *Activities) CreateInstance(ctx context.Context, in CreateInput) (CreateResult, error) {
	return call(ctx, a, in.Provider, func(ctx context.Context, p providers.Provider) (CreateResult, error) {
		userData, err := a.userData(in)
		if err != nil {
			return CreateResult{}, err
		}
		login, err := a.login(in, userData)
		if err != nil {
			return CreateResult{}, err
		}
		id, err := p.Create(ctx, providers.CreateRequest{
			Name: providers.NameFromUID(in.UID), UID: in.UID, Attempt: in.Attempt,
			Installation: a.Installation, Owner: in.Owner, Labels: in.Labels, SpecMark: in.SpecMark,
			Placement: in.Placement, CloudInit: userData, Port: in.Port, Login: login,
		})
		if errors.Is(err, providererr.ErrNotListed) && activity.GetInfo(ctx).Attempt > 1 {
			// An attempt from before the fleet's restart may have reached the backend, so the outcome is unknown.
			err = providers.Wrap(providers.ErrTransient, providers.OpCreate, in.Provider, "", providererr.ErrNotListed)
		}
		return CreateResult{ID: id}, err
	})
}

// GetInstance reads one instance. A missing instance or an asynchronous create failure is an
// observation, not an error.
func (a *Activities) GetInstance(ctx context.Context, ref Ref) (Observation, error) {
	out, err := call(ctx, a, ref.Provider, func(ctx context.Context, p providers.Provider) (Observation, error) {
		inst, err := p.Get(ctx, ref.ID)
		return a.observe(ref.Provider, inst, err)
	})
	if out.Gone && ref.UID != "" {
		return a.confirmGone(ctx, ref)
	}
	if err != nil && ref.Deleting && providererr.ClassOf(err) == providers.ErrPermanent {
		if listing, _ := a.confirmGone(ctx, ref); listing.StillListed {
			return listing, nil
		}
	}
	return out, err
}

// FindInstance searches for an instance by UID, to resolve a create whose outcome is unknown.
// Absence from a partial listing proves nothing, and is a transient error.
func (a *Activities) FindInstance(ctx context.Context, ref FindInput) (Observation, error) {
	return call(ctx, a, ref.Provider, func(ctx context.Context, p providers.Provider) (Observation, error) {
		all, err := invoke.Inventory(ctx, p)
		if err != nil {
			return Observation{}, err
		}
		for i := range all.Instances {
			if all.Instances[i].UID == ref.UID {
				return a.observe(ref.Provider, &all.Instances[i], nil)
			}
		}
		if len(all.Omitted) > 0 {
			return Observation{}, providers.Wrap(providers.ErrTransient, providers.OpList, ref.Provider, "",
				fmt.Errorf("no instance with UID %s is listed, but %d locations could not be read: %s",
					ref.UID, len(all.Omitted), strings.Join(all.Omitted, ", ")))
		}
		return Observation{Gone: true}, nil
	})
}

// DeleteInstance starts the deletion of an instance.
func (a *Activities) DeleteInstance(ctx context.Context, ref Ref) error {
	_, err := call(ctx, a, ref.Provider, func(ctx context.Context, p providers.Provider) (struct{}, error) {
		return struct{}{}, p.Delete(ctx, ref.ID)
	})
	return err
}

// observe converts the result of Provider.Get.
func (a *Activities) observe(provider string, inst *providers.Instance, err error) (Observation, error) {
	switch {
	case err == nil && inst != nil:
		stripped := *inst
		stripped.SpecMark = "" // keep it out of history
		return Observation{
			Instance: &stripped, Mark: ParseSpecMark(inst.SpecMark),
			HasProbeTarget: a.HasProbeTarget != nil && a.HasProbeTarget(provider),
		}, nil
	case err == nil:
		return Observation{}, providers.Wrap(providers.ErrTransient, providers.OpGet, "", "",
			fmt.Errorf("the provider returned neither an instance nor an error"))
	case providers.IsCreateFailed(err):
		f := providererr.ToFault(err)
		return Observation{CreateFailed: &f}, nil
	case providers.ClassOf(err) == providers.ErrNotFound:
		return Observation{Gone: true}, nil
	default:
		return Observation{}, err
	}
}

// call runs fn with one of a's providers.
func call[T any](
	ctx context.Context, a *Activities, provider string, fn func(context.Context, providers.Provider) (T, error),
) (T, error) {
	return invoke.Provider(ctx, a.Lookup, provider, fn)
}
