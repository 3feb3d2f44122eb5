package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

// proxyError wraps the error of a request to a proxy. If the user probably meant a Pool, it adds
// the command for that.
func (a *app) proxyError(ctx context.Context, f Fleet, verb, name string, err error) error {
	hint := ""
	switch k := kindOf(name); {
	case !errors.Is(err, fleet.ErrNotFound):
	case a.poolExists(ctx, f, name):
		hint = "; a pool has that name: " + poolAlternative(a.namespace, verb, name)
	case k != "":
		hint = "; " + suggest(a.namespace, "get "+k.plural()) + " lists the " + k.plural()
	case strings.Contains(name, "/"):
		word, _, _ := strings.Cut(name, "/")
		hint = cmp.Or(kindHint(word), "; write NAME or KIND/NAME, and use -n for the namespace")
	case !v1.IsName(a.namespace):
		hint = "; a namespace is " + v1.NameRule
	case !v1.IsName(name):
		hint = cmp.Or(kindHint(name), "; a name is "+v1.NameRule)
	default:
		hint = kindHint(name)
	}
	return fmt.Errorf("%s %s/%s: %w%s", verb, a.namespace, name, plainNotFound(err, a.namespace, name), hint)
}

// plainNotFound drops Temporal's account of a missing proxy, which names a workflow ID.
func plainNotFound(err error, namespace, name string) error {
	if errors.Is(err, fleet.ErrNotFound) {
		return fmt.Errorf("%w: %s/%s", fleet.ErrNotFound, namespace, name)
	}
	return err
}

func poolAlternative(namespace, verb, name string) string {
	switch {
	case slices.Contains([]string{"get", "describe", "explain", "timeline", "delete"}, verb):
		return "run " + suggest(namespace, verb+" pool/"+name)
	case verb == "replace":
		return suggest(namespace, "rotate "+name) + " replaces its members"
	default:
		return suggest(namespace, "get --pool "+name) + " lists its members"
	}
}

// poolError wraps the error of a request to a Pool. If the Pool does not exist, it reports members
// that are left, or a proxy of that name.
func (a *app) poolError(ctx context.Context, f Fleet, verb, name string, err error) error {
	err = fmt.Errorf("%s pool %s/%s: %w", verb, a.namespace, name, err)
	if !errors.Is(err, fleet.ErrNotFound) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	members, _ := listMembers(ctx, f, a.namespace, name) // only for the hint
	if missing := fleetview.MissingPools(nil, pointers(members)); len(missing) > 0 {
		return fmt.Errorf("%w; %s", err, missingPoolFix(missing[0]))
	}
	if isProxy, _ := proxyExists(ctx, f, a.namespace, name); isProxy {
		return fmt.Errorf("%w; a proxy has that name", err)
	}
	return err
}

// suggest returns a quoted starter command for a namespace.
func suggest(namespace, args string) string {
	if namespace != "default" {
		args += " -n " + namespace
	}
	return `"egressfleet ` + args + `"`
}
