package rest

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

const defaultReason = "requested through the API"

type writeHeaders struct{ key, ifMatch *string }

// desiredMetadata combines the names in the path with the metadata of a request body.
func desiredMetadata(namespace, name string, body v1.Metadata) (v1.Metadata, error) {
	for _, pair := range []struct{ field, body, path string }{
		{"metadata.namespace", body.Namespace, namespace},
		{"metadata.name", body.Name, name},
	} {
		if pair.body != "" && pair.body != pair.path {
			return v1.Metadata{}, &v1.FieldError{
				Field: pair.field, Value: pair.body,
				Problem: "does not match " + strconv.Quote(plaintext.TruncateRunes(pair.path, problem.MaxValueRunes)) +
					" in the path",
			}
		}
	}
	m := v1.Metadata{Namespace: namespace, Name: name, Labels: body.Labels}
	return m, m.Validate()
}

// prepareApply returns the request options of a PUT.
func prepareApply[T object](headers writeHeaders, desired T) (req fleet.Request, err error) {
	if req.IfGeneration, err = parseIfMatch(headers.ifMatch); err == nil {
		req.ID, err = requestID(headers.key, desired)
	}
	return req, err
}

// prepareDelete validates and authorises a delete, and gives it a default reason.
func (k *resource[T]) prepareDelete(
	ctx context.Context, key objectKey, d *v1.Deletion, ifMatch *string, force bool,
) (req fleet.Request, err error) {
	if err := checkNames(key.namespace, key.name); err != nil {
		return req, err
	}
	if d.SkipCleanup && strings.TrimSpace(d.Reason) == "" {
		return req, problem.MissingParameter.ForField("reason", d.Reason, "is required with skipCleanup")
	}
	if grant := access.Of(ctx); d.SkipCleanup && !grant.May(access.ScopeAdmin) {
		return req, problem.Forbidden.ForField("skipCleanup", "true",
			"requires the admin scope, which token "+grant.Name+" lacks")
	}
	if err := d.Validate(); err != nil {
		return req, err
	}
	if err := k.checkVisible(ctx, key.namespace, key.name); err != nil {
		return req, err
	}
	d.Reason, req.Force = cmp.Or(d.Reason, defaultReason), force
	req.IfGeneration, err = parseIfMatch(ifMatch)
	return req, err
}

// target identifies an action on a proxy or Pool.
type target struct{ Namespace, Name, Message string }

func (t target) key() objectKey { return objectKey{t.Namespace, t.Name} }

type actionBody interface {
	v1.Why | v1.Hold | v1.Scale
	Validate() error
}

// prepareAction validates and authorises an action, whose body may be nil. The field names of
// target and of the struct below are hashed into request IDs, so they must not change.
func prepareAction[T object, M actionBody](
	ctx context.Context, k *resource[T], to target, headers writeHeaders, body *M,
) (input M, req fleet.Request, err error) {
	if err = checkKey(headers.key); err == nil {
		err = checkNames(to.Namespace, to.Name)
	}
	if err == nil {
		req.IfGeneration, err = parseIfMatch(headers.ifMatch)
	}
	if err != nil {
		return input, req, err
	}
	if body != nil {
		input = *body
	}
	if err = input.Validate(); err == nil {
		err = k.checkVisible(ctx, to.Namespace, to.Name)
	}
	if err != nil {
		return input, req, err
	}
	req.ID, err = requestID(headers.key, struct {
		To   target
		Said M
	}{to, input})
	return input, req, err
}
