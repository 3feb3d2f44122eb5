package gcefake

import (
	"net/http"
	"regexp"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// filtered returns the entries that match a list filter. It supports =, !=, :, the regexp operators
// eq and ne, parentheses, OR, and explicit or implicit AND. Other operators are an error, and so is a
// filter that mixes eq or ne with the others. The reference promises only that :* tests for presence, so
// : with any other value matches no substring.
// https://cloud.google.com/compute/docs/reference/rest/v1/instances/list
func filtered(all []entry, filter string) ([]entry, error) {
	if strings.TrimSpace(filter) == "" {
		return all, nil
	}
	cond, err := parseFilter(filter)
	if err != nil {
		return nil, err
	}
	var out []entry
	for _, e := range all {
		if cond(e.msg.ProtoReflect()) {
			out = append(out, e)
		}
	}
	return out, nil
}

type condition func(protoreflect.Message) bool

var tokenPattern = regexp.MustCompile(`\(|\)|"(?:[^"\\]|\\.)*"|!=|=|:|[^\s()=:!"]+`)

type parser struct {
	rest                  []string
	hasRegexp, hasLiteral bool // the kinds of comparison seen so far
}

func parseFilter(filter string) (condition, error) {
	p := &parser{rest: tokenPattern.FindAllString(filter, -1)}
	cond, ok := p.parseOr()
	mixed := p.hasRegexp && p.hasLiteral
	if !ok || mixed || len(p.rest) > 0 {
		return nil, apiError(http.StatusBadRequest, "invalid",
			"Invalid value for field 'filter': '%s'. Invalid list filter expression.", filter)
	}
	return cond, nil
}

func (p *parser) take(want string) bool {
	if len(p.rest) == 0 || p.rest[0] != want {
		return false
	}
	p.rest = p.rest[1:]
	return true
}

func (p *parser) parseOr() (condition, bool) {
	cond, ok := p.parseAnd()
	for ok && p.take("OR") {
		left, right := cond, condition(nil)
		right, ok = p.parseAnd()
		cond = func(m protoreflect.Message) bool { return left(m) || right(m) }
	}
	return cond, ok
}

func (p *parser) parseAnd() (condition, bool) {
	cond, ok := p.parseTerm()
	for ok && len(p.rest) > 0 && p.rest[0] != ")" && p.rest[0] != "OR" {
		p.take("AND")
		left, right := cond, condition(nil)
		right, ok = p.parseTerm()
		cond = func(m protoreflect.Message) bool { return left(m) && right(m) }
	}
	return cond, ok
}

func (p *parser) parseTerm() (condition, bool) {
	if p.take("(") {
		inner, ok := p.parseOr()
		return inner, ok && p.take(")")
	}
	if len(p.rest) < 3 {
		return nil, false
	}
	field, op, value := p.rest[0], p.rest[1], strings.Trim(p.rest[2], `"`)
	p.rest = p.rest[3:]
	for len(p.rest) > 1 && p.rest[0] == ":" { // rejoin an unquoted URL
		value += ":" + p.rest[1]
		p.rest = p.rest[2:]
	}
	if isRegexpOperator(op) {
		p.hasRegexp = true
	} else {
		p.hasLiteral = true
	}
	return comparison(field, op, value)
}

func isRegexpOperator(op string) bool { return op == "eq" || op == "ne" }

func comparison(field, op, value string) (condition, bool) {
	path := strings.Split(field, ".")
	get := func(m protoreflect.Message) (string, bool) { return lookup(m, path) }
	equal := condition(func(m protoreflect.Message) bool { got, ok := get(m); return ok && got == value })
	not := func(c condition) condition { return func(m protoreflect.Message) bool { return !c(m) } }
	switch {
	case op == "=":
		return equal, true
	case op == "!=":
		return not(equal), true
	case op == ":":
		return func(m protoreflect.Message) bool {
			got, ok := get(m)
			return ok && (value == "*" || got == value)
		}, true
	case isRegexpOperator(op):
		re, err := regexp.Compile("^(?:" + value + ")$")
		if err != nil {
			return nil, false
		}
		matches := condition(func(m protoreflect.Message) bool { got, ok := get(m); return ok && re.MatchString(got) })
		if op == "ne" {
			return not(matches), true
		}
		return matches, true
	}
	return nil, false
}

// lookup returns the field at a path of JSON names, or false if it is unset. Label keys cannot
// contain dots, so the path is unambiguous.
func lookup(m protoreflect.Message, path []string) (string, bool) {
	field := m.Descriptor().Fields().ByJSONName(path[0])
	switch {
	case field == nil || !m.Has(field) || field.IsList():
		return "", false
	case field.IsMap():
		if len(path) != 2 {
			return "", false
		}
		key := protoreflect.ValueOfString(path[1]).MapKey()
		value := m.Get(field).Map().Get(key)
		return value.String(), value.IsValid()
	case field.Message() != nil:
		if len(path) == 1 {
			return "", false
		}
		return lookup(m.Get(field).Message(), path[1:])
	}
	return m.Get(field).String(), len(path) == 1
}
