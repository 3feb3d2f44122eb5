package request

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// wholeBody is the field of a problem with the body as a whole.
const wholeBody = "body"

// jsonProblem explains an error of json/v2. It uses neither the error's text nor a value of the body, because a value
// in the wrong place may be a secret, such as a cloud-init.
func jsonProblem(body []byte, err error) *problem.Error {
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return syntaxProblem(body, e)
	}
	e, ok := errors.AsType[*json.SemanticError](err)
	if !ok {
		return problem.MalformedRequest.New("the body cannot be read")
	}

	field := cmp.Or(fieldPath(e.JSONPointer), wholeBody)
	switch {
	case errors.Is(e, json.ErrUnknownName):
		return problem.UnknownField.ForField(memberPath(e.JSONPointer), problem.Hidden,
			"is not a known field; use one of "+strings.Join(memberNames(e.GoType), ", "))
	case errors.Is(e, strconv.ErrRange):
		return problem.InvalidField.ForField(field, problem.Hidden, "is out of range")
	case errors.Is(e, strconv.ErrSyntax):
		return problem.WrongType.ForField(field, problem.Hidden, "has a fraction or an exponent; use a whole number")
	default:
		return problem.WrongType.ForField(field, problem.Hidden,
			"is "+jsonKinds[e.JSONKind]+"; use "+describeType(e.GoType))
	}
}

func syntaxProblem(body []byte, e *jsontext.SyntacticError) *problem.Error {
	switch {
	case errors.Is(e, jsontext.ErrDuplicateName):
		return problem.DuplicateField.ForField(memberPath(e.JSONPointer), problem.Hidden, "appears more than once")
	case len(bytes.TrimSpace(body)) == 0:
		return problem.MalformedRequest.New("the body is empty")
	case bytes.HasPrefix(body, []byte("\uFEFF")):
		return problem.MalformedRequest.New("the body begins with a byte order mark; save it as UTF-8 without one")
	case errors.Is(e, io.ErrUnexpectedEOF):
		return problem.MalformedRequest.New("the body ends unexpectedly")
	}
	before := body[:min(e.ByteOffset, int64(len(body)))]
	line := bytes.Count(before, []byte("\n")) + 1
	column := utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]) + 1
	return problem.MalformedRequest.New(fmt.Sprintf("the body is not JSON at line %d, column %d", line, column))
}

// fieldPath writes a pointer as validation names a field, such as spec.spread[1].weight.
func fieldPath(pointer jsontext.Pointer) string {
	var path strings.Builder
	parent := ""
	for token := range pointer.Tokens() {
		if _, err := strconv.Atoi(token); err == nil && parent != labelsField {
			path.WriteString("[" + token + "]")
		} else {
			path.WriteString("." + safeName(parent, token))
		}
		parent = token
	}
	return strings.TrimPrefix(path.String(), ".")
}

// memberPath is fieldPath for a pointer that is known to end in a name, even if that looks like an index.
func memberPath(pointer jsontext.Pointer) string {
	parent := pointer.Parent()
	path := fieldPath(parent) + "." + safeName(parent.LastToken(), pointer.LastToken())
	return strings.TrimPrefix(path, ".")
}

// labelsField is the only object in a body whose keys the client chooses. They are not secret.
const labelsField = "labels"

// fieldName matches our fields and their misspellings, but not a document or a random key.
var fieldName = regexp.MustCompile(`^[\pL_.-]{1,30}[0-9]{0,2}$`)

// safeName hides a name that may be a misplaced secret.
func safeName(parent, name string) string {
	if parent == labelsField || fieldName.MatchString(name) {
		return name
	}
	return problem.Hidden
}

// memberNames returns a struct's JSON names in the order of their declaration.
func memberNames(t reflect.Type) []string {
	var names []string
	for _, field := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name != "" && name != "-" {
			names = append(names, name)
		}
	}
	return names
}

var jsonKinds = map[jsontext.Kind]string{
	jsontext.KindNull:        "null",
	jsontext.KindFalse:       "false",
	jsontext.KindTrue:        "true",
	jsontext.KindString:      "a string",
	jsontext.KindNumber:      "a number",
	jsontext.KindBeginObject: "an object",
	jsontext.KindBeginArray:  "an array",
}

func describeType(t reflect.Type) string {
	if t == reflect.TypeFor[v1.IntOrPercent]() {
		return `a whole number, or a percentage such as "25%"`
	}
	switch t.Kind() {
	case reflect.Pointer:
		return describeType(t.Elem())
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Int, reflect.Int64:
		return "a whole number"
	case reflect.Slice:
		return "an array"
	default:
		return "an object"
	}
}
