package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"runtime/debug"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
)

// Env holds the settings common to every provider type.
type Env struct {
	Name         string // the provider's configured name
	Installation string // stored as a mark on every instance
}

// Factory builds the providers of one type.
type Factory interface {
	// Type returns the type's name in the providers file.
	Type() string
	// Build decodes block and constructs a provider without contacting its backend. An empty
	// block is the zero configuration.
	Build(ctx context.Context, env Env, block json.RawMessage) (providers.Provider, error)
}

type factory[C any, P providers.Provider] struct {
	typ       string
	construct func(context.Context, Env, C) (P, error)
}

// NewFactory returns a Factory that strictly decodes a block into C and calls construct. If C
// implements UnmarshalJSON, its errors must not quote secrets.
func NewFactory[C any, P providers.Provider](
	typ string, construct func(ctx context.Context, env Env, cfg C) (P, error),
) Factory {
	return factory[C, P]{typ: typ, construct: construct}
}

func (f factory[C, P]) Type() string { return f.typ }

func (f factory[C, P]) Build(
	ctx context.Context, env Env, block json.RawMessage,
) (built providers.Provider, err error) {
	cfg, err := decode[C](block)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.typ, err)
	}
	defer func() { // a panic must not take down the other providers
		if panicked := recover(); panicked != nil {
			providers.Logger(ctx).Error("a provider's constructor panicked",
				slog.String("type", f.typ), slog.String("stack", string(debug.Stack())))
			built, err = nil, fmt.Errorf("its constructor panicked with a %T; the log has the stack", panicked)
		}
	}()
	p, err := f.construct(ctx, env, cfg)
	if err != nil {
		return nil, err // not p: it may be a nil pointer in an interface
	}
	return p, nil
}

// decode returns the zero C for an empty or null block.
func decode[C any](block json.RawMessage) (C, error) {
	var cfg C
	if len(block) == 0 {
		return cfg, nil
	}
	if err := checkKeys(reflect.TypeFor[C](), block, ""); err != nil {
		return cfg, err
	}
	decoder := json.NewDecoder(bytes.NewReader(block))
	decoder.DisallowUnknownFields()
	return cfg, describeDecodeError(decoder.Decode(&cfg))
}

// describeDecodeError rewrites a JSON type error in YAML terms. It omits the value, which may be
// secret.
func describeDecodeError(err error) error {
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		kind, _, _ := strings.Cut(typeErr.Value, " ") // "number 1.5" holds the value
		if typeErr.Field == "" {
			return fmt.Errorf("is %s, want a mapping", yamlKind(kind))
		}
		return fmt.Errorf("%s: is %s, want %s", typeErr.Field, yamlKind(kind), yamlType(typeErr.Type))
	}
	return err
}

func yamlKind(kind string) string {
	switch kind {
	case "object":
		return "a mapping"
	case "array":
		return "a list"
	default:
		return "a " + kind
	}
}

func yamlType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Struct, reflect.Map:
		return "a mapping"
	case reflect.Slice, reflect.Array:
		return "a list"
	default:
		return t.String()
	}
}
