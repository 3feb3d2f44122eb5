package cli

import (
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

// kind is a kind of object, spelt as in the output of -o name.
type kind string

const (
	kindProxy kind = "proxy"
	kindPool  kind = "pool"
)

func (k kind) plural() string {
	if k == kindProxy {
		return "proxies"
	}
	return "pools"
}

// kindOf returns the kind that a word stands for, or "". As in kubectl, case does not matter.
func kindOf(word string) kind {
	for _, k := range []kind{kindProxy, kindPool} {
		if strings.EqualFold(word, string(k)) || strings.EqualFold(word, k.plural()) {
			return k
		}
	}
	return ""
}

// cutKind splits KIND/NAME. Any other argument is returned as a name without a kind.
func cutKind(arg string) (kind, string) {
	if word, name, found := strings.Cut(arg, "/"); found && kindOf(word) != "" {
		return kindOf(word), name
	}
	return "", arg
}

// object identifies a proxy or a Pool within the namespace of -n.
type object struct {
	kind kind
	name string
}

func (o object) String() string { return string(o.kind) + "/" + o.name }

// target is what a command's arguments select: some objects, or all objects of one kind.
type target struct {
	objects []object
	all     kind
}

func (t target) has(k kind) bool { return t.all == k || len(t.names(k)) > 0 }

func (t target) names(k kind) (names []string) {
	for _, o := range t.objects {
		if o.kind == k {
			names = append(names, o.name)
		}
	}
	return names
}

// entries returns the objects as entries that hold only a name.
func (t target) entries(namespace string) (all []manifest.Entry) {
	for _, o := range t.objects {
		if m := (v1.Metadata{Namespace: namespace, Name: o.name}); o.kind == kindPool {
			all = append(all, manifest.Entry{Pool: &v1.Pool{Metadata: m}})
		} else {
			all = append(all, manifest.Entry{Proxy: &v1.Proxy{Metadata: m}})
		}
	}
	return all
}

// syntax describes the arguments that a command takes.
type syntax struct {
	bare    kind // of a name without a kind
	several bool // it takes more than one name
	lists   bool // a kind without a name, or no argument at all, selects all objects
}

func severalNames() syntax { return syntax{bare: kindProxy, several: true} }
func listOrNames() syntax  { return syntax{bare: kindProxy, several: true, lists: true} }

// ambiguous reports whether the first argument could be either a kind or the name of a proxy.
// "proxy", "proxies", "pool" and "pools" are all valid names. In a command that takes one name,
// the number of arguments decides.
func (s syntax) ambiguous(args []string) bool {
	return s.several && len(args) > 0 && kindOf(args[0]) != "" && (len(args) > 1 || s.lists)
}

// parseTarget reads NAME…, KIND NAME… and KIND/NAME…. firstIsProxy settles ambiguous arguments: if a
// proxy has the first one as its name, they are all names, as they were before the CLI knew kinds.
// KIND/NAME is never ambiguous, because a name has no slash and the namespace comes only from -n.
func parseTarget(s syntax, args []string, firstIsProxy bool) (target, error) {
	bare, names := s.bare, args
	startsWithKind := len(args) > 1 && kindOf(args[0]) != ""
	if s.ambiguous(args) {
		startsWithKind = !firstIsProxy
	}
	if startsWithKind {
		bare, names = kindOf(args[0]), args[1:]
	}
	switch {
	case len(names) == 0 && s.lists:
		return target{all: bare}, nil
	case len(names) == 0:
		return target{}, usagef("a name is required")
	case len(names) > 1 && !s.several:
		return target{}, usagef("takes one name, not %d%s", len(names), kindHint(args[0]))
	case slices.ContainsFunc(args, hasKindPrefix):
		return parsePrefixed(s, args)
	}
	var t target
	for _, name := range names {
		t.objects = append(t.objects, object{bare, name})
	}
	if bare == kindProxy { // scripts expect "not found" for a malformed name, and the other names to be served
		return t, nil
	}
	return t, t.checkNames()
}

func hasKindPrefix(arg string) bool {
	k, _ := cutKind(arg)
	return k != ""
}

// parsePrefixed reads KIND/NAME…, and "KIND/" for all objects of a kind.
func parsePrefixed(s syntax, args []string) (t target, _ error) {
	for _, arg := range args {
		k, name := cutKind(arg)
		switch {
		case k == "":
			return target{}, usagef("%q cannot be combined with %q; write every argument as KIND/NAME, or use two commands",
				args[slices.IndexFunc(args, hasKindPrefix)], arg)
		case name == "" && s.lists && len(args) == 1:
			return target{all: k}, nil
		}
		t.objects = append(t.objects, object{k, name})
	}
	return t, t.checkNames()
}

func (t target) checkNames() error {
	for _, o := range t.objects {
		if !v1.IsName(o.name) {
			return usagef("%q is not a %s name; use %s, and -n for the namespace", o.name, o.kind, v1.NameRule)
		}
	}
	return nil
}
