// Package standalone has no code. The packages below it run a whole fleet on one machine.
//
// The commands, none of which imports another:
//
//   - up starts a fleet folder, and carries out "egressfleet restart".
//   - dev starts the demo fleet.
//   - cleanup deletes either, for "egressfleet down" and "egressfleet dev clean".
//
// Package run/runner builds "egressfleet run" from up and cleanup.
//
// Their parts:
//
//   - settings reads a folder's files, and checks ports.
//   - supervisor starts, replaces and stops Temporal and the worker.
//   - temporal runs Temporal's dev server on a state directory, and connects to it.
//   - child runs one process.
//   - recorder notes each backend before a worker can use it, so that cleanup finds every instance.
//   - apply applies a manifest at the start.
//   - wait polls with a timeout.
package standalone
