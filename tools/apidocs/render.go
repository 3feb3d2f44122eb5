package main

import (
	"bytes"
	_ "embed"
	"html/template"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/egressfleet/egressfleet/api"
)

//go:embed docs.html
var docsTemplate string

type operationDoc struct {
	ID, Method, Path, Scope string
	*openapi3.Operation
	Responses []responseDoc
}

type responseDoc struct{ Code, Description string }

type tagDoc struct {
	*openapi3.Tag
	Operations []operationDoc
}

func renderDocs() ([]byte, error) {
	spec, err := openapi3.NewLoader().LoadFromData(api.OpenAPI)
	if err != nil {
		return nil, err
	}
	page, err := template.New("docs").Funcs(template.FuncMap{"blocks": blocks}).Parse(docsTemplate)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = page.Execute(&out, map[string]any{
		"Info": spec.Info, "Tags": tagsOf(spec), "Schemas": schemasOf(spec),
	})
	return out.Bytes(), err
}

func tagsOf(spec *openapi3.T) (tags []tagDoc) {
	for _, tag := range spec.Tags {
		t := tagDoc{Tag: tag}
		for _, path := range spec.Paths.InMatchingOrder() {
			for method, operation := range spec.Paths.Find(path).Operations() {
				if slices.Contains(operation.Tags, tag.Name) {
					t.Operations = append(t.Operations, operationOf(spec.Paths.Find(path), path, method, operation))
				}
			}
		}
		slices.SortFunc(t.Operations, func(a, b operationDoc) int {
			return strings.Compare(a.Path+" "+a.Method, b.Path+" "+b.Method)
		})
		tags = append(tags, t)
	}
	return tags
}

func operationOf(item *openapi3.PathItem, path, method string, operation *openapi3.Operation) operationDoc {
	scope, _ := operation.Extensions["x-scope"].(string)
	merged := *operation
	merged.Parameters = append(slices.Clone(item.Parameters), operation.Parameters...)
	doc := operationDoc{ID: operation.OperationID, Method: method, Path: path, Scope: scope, Operation: &merged}
	for code, response := range operation.Responses.Map() {
		if response.Value.Description != nil {
			doc.Responses = append(doc.Responses, responseDoc{code, *response.Value.Description})
		}
	}
	slices.SortFunc(doc.Responses, func(a, b responseDoc) int { return strings.Compare(a.Code, b.Code) })
	return doc
}

type schemaDoc struct {
	Name string
	*openapi3.Schema
	Fields []fieldDoc
}

type fieldDoc struct {
	Name, Type, Description string
	Required                bool
}

func schemasOf(spec *openapi3.T) (schemas []schemaDoc) {
	for name, ref := range spec.Components.Schemas {
		s := schemaDoc{Name: name, Schema: ref.Value}
		for field, property := range ref.Value.Properties {
			s.Fields = append(s.Fields, fieldDoc{
				field, typeOf(property), property.Value.Description, slices.Contains(ref.Value.Required, field),
			})
		}
		slices.SortFunc(s.Fields, func(a, b fieldDoc) int { return strings.Compare(a.Name, b.Name) })
		schemas = append(schemas, s)
	}
	slices.SortFunc(schemas, func(a, b schemaDoc) int { return strings.Compare(a.Name, b.Name) })
	return schemas
}

// typeOf returns a field's JSON type or schema name.
func typeOf(ref *openapi3.SchemaRef) string {
	const prefix = "#/components/schemas/"
	switch {
	case strings.HasPrefix(ref.Ref, prefix):
		return strings.TrimPrefix(ref.Ref, prefix)
	case len(ref.Value.AllOf) == 1:
		return typeOf(ref.Value.AllOf[0])
	case ref.Value.Items != nil:
		return "list of " + typeOf(ref.Value.Items)
	case ref.Value.Type != nil:
		return strings.Join(ref.Value.Type.Slice(), " or ")
	default:
		return "anything"
	}
}

// blocks converts the Markdown paragraphs and lists of a description to HTML.
func blocks(text string) (all []template.HTML) {
	for part := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		block := "<p>" + inlineCode(part) + "</p>"
		if list, ok := strings.CutPrefix(part, "- "); ok {
			block = "<ul><li>" + strings.Join(strings.Split(inlineCode(list), "\n- "), "</li><li>") + "</li></ul>"
		}
		all = append(all, template.HTML(block)) //nolint:gosec // escaped by inlineCode
	}
	return all
}

// inlineCode escapes text and wraps its backquoted spans in code elements.
func inlineCode(text string) string {
	var out strings.Builder
	for i, piece := range strings.Split(template.HTMLEscapeString(text), "`") {
		if i%2 == 1 {
			piece = "<code>" + piece + "</code>"
		}
		out.WriteString(piece)
	}
	return strings.ReplaceAll(out.String(), "**", "")
}
