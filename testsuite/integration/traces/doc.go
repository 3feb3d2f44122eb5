// Package traces checks the traces that the built worker exports to a real Jaeger. Run it with
// `make test-traces`.
package traces
