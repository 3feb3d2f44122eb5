// Package backend has no code. The packages below it call the providers directly, without a worker:
//
//   - inventory lists a fleet folder's instances.
//   - audit compares them with Temporal's database.
//   - teardown deletes them, and verifies that they are gone.
//   - trial records and deletes the test instances of "egressfleet doctor --create".
//   - retry is the retry policy of those calls.
package backend
