// Package openapi holds the routes and the request and response types generated from
// api/openapi.yaml. Package server implements its StrictServerInterface.
package openapi

//go:generate go tool -modfile=../../../tools/openapi/go.mod oapi-codegen -config ../../oapi-codegen.yaml ../../openapi.yaml
