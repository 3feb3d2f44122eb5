// Package gcefake is a fake Compute Engine REST server with a controllable clock and fault
// injection. It works with cloud.google.com/go/compute/apiv1.
//
// Its behaviour follows https://cloud.google.com/compute/docs/reference/rest/v1, and its errors
// come from testdata, where each names its source. See docs/internals/gcefake.md.
//
// # Using Google's client
//
// Google's client retries 503 and 504 by itself, unless a call has the option gax.WithRetry(nil), or
// you clear the client's CallOptions in place. It has no field for the parameter "fields", so a round
// tripper must add that to the request.
//
// The client names the API's version in the header x-goog-api-version. From version 2026-09-01, an
// aggregated list always leaves out an unreachable zone, and names it. That version has no parameter
// returnPartialSuccess, and the fake answers it with 400. With an earlier version or none, an
// unreachable zone fails the list unless that parameter is set.
//
// # Limits
//
// The fake differs from Google's API in these ways:
//
//   - Networks have no ranges, and an insert does not check that its subnetwork exists.
//   - Disks can be created only through initializeParams.
//   - There are no instance groups, reservations, snapshots or IPv6 addresses, and there is no metadata
//     server.
//   - The quotas for CPUs, instances, addresses and disk size are enforced, but always asynchronously.
//     Filtered lists have no quota of their own.
//   - Permissions apply to a whole project.
//   - A firewall rule accepts changes while another operation on it is running.
//   - "fields" selects parts of a response, but the fake ignores an unknown name, for which Google
//     returns 400.
//   - A call that waits for an operation returns immediately.
//   - testIamPermissions returns 404 for a missing instance, which Google does not document.
//   - On systems other than Linux, all proxies share 127.0.0.1.
package gcefake
