// Package gcefake is a fake Compute Engine REST server with a controllable clock and fault
// injection. It works with cloud.google.com/go/compute/apiv1.
//
// Its behaviour follows https://cloud.google.com/compute/docs/reference/rest/v1, and its errors
// come from testdata, where each names its source. See docs/internals/gcefake.md.
package gcefake
