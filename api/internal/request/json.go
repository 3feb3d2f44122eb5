package request

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"reflect"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// serverOwned are the fields that a body may have with any value, and that are not read. A GET response can therefore
// be sent back with PUT, even to an older server.
var serverOwned = []jsontext.Pointer{
	"/status", "/metadata/uid", "/metadata/generation", "/metadata/createdAt", "/metadata/pool",
}

// strict adds to the defaults of json/v2, which refuse invalid UTF-8, trailing data, and duplicate names, and which
// match names by case.
var strict = json.JoinOptions(json.RejectUnknownMembers(true), json.WithUnmarshalers(json.UnmarshalFromFunc(screen)))

// decode decodes a body into the pointer into. Its error is a *problem.Error.
func decode(body []byte, into any) error {
	if err := json.Unmarshal(body, into, strict); err != nil {
		return jsonProblem(body, err)
	}
	return nil
}

// screen sees each value before it is decoded into target. It returns errors.ErrUnsupported to leave that to json/v2.
//
// It refuses null, which json/v2 reads as a zero value. A client's unset variable would then become a hold without an
// end, an empty label, or a selector that matches more than was meant.
func screen(dec *jsontext.Decoder, target any) error {
	if slices.Contains(serverOwned, dec.StackPointer()) {
		return dec.SkipValue()
	}

	kind := dec.PeekKind()
	_, takesAnyValue := target.(*v1.IntOrPercent) // and its validation quotes the value
	isComposite := kind == jsontext.KindBeginObject || kind == jsontext.KindBeginArray
	if kind == jsontext.KindNull || (takesAnyValue && isComposite) {
		return &json.SemanticError{JSONKind: kind, GoType: reflect.TypeOf(target).Elem()}
	}
	return errors.ErrUnsupported
}
