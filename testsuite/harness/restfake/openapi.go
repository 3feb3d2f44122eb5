package restfake

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Description is an OpenAPI document that is kept outside the repository.
type Description struct {
	// Variable is the environment variable that holds the document's path.
	Variable string
	// BasePath is the prefix of the fake's routes that the document's paths lack.
	BasePath string
	// Correct amends the document where it is known to be wrong.
	Correct func(*openapi3.T)

	once sync.Once
	doc  *openapi3.T
	err  error
}

// Validator returns a function that fails the test for an exchange that the document forbids.
// Without a document, the function does nothing.
func (d *Description) Validator(t testing.TB) func(Exchange) {
	t.Helper()
	if os.Getenv(d.Variable) == "" {
		return func(Exchange) {}
	}
	d.Require(t)
	return func(e Exchange) { assert.NoError(t, d.Validate(t.Context(), e), e.Request.Pattern) }
}

// Require loads the document, or skips the test if there is none.
func (d *Description) Require(t testing.TB) {
	t.Helper()
	if os.Getenv(d.Variable) == "" {
		t.Skipf("set %s to an OpenAPI document to validate every request and response", d.Variable)
	}
	d.once.Do(func() {
		if d.doc, d.err = openapi3.NewLoader().LoadFromFile(os.Getenv(d.Variable)); d.err == nil {
			d.Correct(d.doc)
			for _, schema := range Schemas(d.doc) {
				forbidUnknownFields(schema)
			}
		}
	})
	require.NoError(t, d.err, d.Variable)
}

// Schemas returns the schemas of the bodies of all operations, and those nested in them. The parts
// of an allOf do not count as schemas of their own.
func Schemas(doc *openapi3.T) []*openapi3.Schema {
	found := map[*openapi3.Schema]bool{}
	for _, item := range doc.Paths.Map() {
		for _, operation := range item.Operations() {
			var bodies []*openapi3.MediaType
			if operation.RequestBody != nil {
				bodies = slices.AppendSeq(bodies, maps.Values(operation.RequestBody.Value.Content))
			}
			for _, response := range operation.Responses.Map() {
				bodies = slices.AppendSeq(bodies, maps.Values(response.Value.Content))
			}
			for _, body := range bodies {
				collect(body.Schema, found)
			}
		}
	}
	return slices.Collect(maps.Keys(found))
}

func collect(ref *openapi3.SchemaRef, found map[*openapi3.Schema]bool) {
	if ref == nil || found[ref.Value] {
		return
	}
	found[ref.Value] = true
	for _, part := range Parts(ref.Value) {
		properties := slices.Collect(maps.Values(part.Properties))
		for _, nested := range slices.Concat(properties, part.OneOf, part.AnyOf, openapi3.SchemaRefs{part.Items}) {
			collect(nested, found)
		}
	}
}

// Parts returns the schema and, recursively, the parts of its allOf.
func Parts(schema *openapi3.Schema) []*openapi3.Schema {
	parts := []*openapi3.Schema{schema}
	for _, part := range schema.AllOf {
		parts = append(parts, Parts(part.Value)...)
	}
	return parts
}

// forbidUnknownFields makes a misspelt optional field an error. additionalProperties does not see
// into an allOf, so the schema has to name the properties of its parts itself.
func forbidUnknownFields(schema *openapi3.Schema) {
	for _, part := range Parts(schema)[1:] {
		for name := range part.Properties {
			if schema.Properties[name] == nil {
				schema.WithProperty(name, openapi3.NewSchema().WithNullable())
			}
		}
	}
	if len(schema.Properties) > 0 {
		schema.AdditionalProperties.Has = new(false)
	}
}

// Validate returns what the document forbids in an exchange. Call Require first.
func (d *Description) Validate(ctx context.Context, e Exchange) error {
	method, path, _ := strings.Cut(e.Request.Pattern, " "+d.BasePath)
	item := d.doc.Paths.Find(path)
	if item == nil || item.GetOperation(method) == nil {
		return fmt.Errorf("%s %s is not an operation", e.Request.Method, e.Request.URL.Path)
	}
	operation := item.GetOperation(method)
	for name := range e.Request.URL.Query() {
		if operation.Parameters.GetByInAndName(openapi3.ParameterInQuery, name) == nil {
			return fmt.Errorf("%s is not a parameter", name)
		}
	}
	// A route has at most one wildcard, which the fakes call "id".
	pathParams := map[string]string{}
	for _, parameter := range slices.Concat(item.Parameters, operation.Parameters) {
		pathParams[parameter.Value.Name] = e.Request.PathValue("id")
	}
	r := e.Request.Clone(ctx)
	r.Body = io.NopCloser(bytes.NewReader(e.RequestBody))
	options := &openapi3filter.Options{
		AuthenticationFunc: openapi3filter.NoopAuthenticationFunc, IncludeResponseStatus: true, SkipSettingDefaults: true,
	}
	input := &openapi3filter.RequestValidationInput{
		Request: r, PathParams: pathParams, Options: options,
		Route: &routers.Route{Spec: d.doc, Path: path, PathItem: item, Method: method, Operation: operation},
	}
	err := openapi3filter.ValidateRequest(ctx, input)
	if e.Status == 0 {
		return err
	}
	return errors.Join(err, openapi3filter.ValidateResponse(ctx, &openapi3filter.ResponseValidationInput{
		RequestValidationInput: input, Status: e.Status, Header: e.Header, Options: options,
		Body: io.NopCloser(bytes.NewReader(e.ResponseBody)),
	}))
}

// Replace returns the exchange with from replaced by to in both bodies.
func (e Exchange) Replace(from, to string) Exchange {
	e.RequestBody = bytes.ReplaceAll(e.RequestBody, []byte(from), []byte(to))
	e.ResponseBody = bytes.ReplaceAll(e.ResponseBody, []byte(from), []byte(to))
	return e
}
