// Package lifecycle starts and stops the parts of a worker, and speaks to its supervisor. It knows none of the parts.
//
// A Process goes through these stages:
//
//  1. Starting. Each part registers its goroutines and cleanups. The gateway's listener, and any that is inherited
//     from a supervisor, accepts only after BeginServing.
//  2. Up, until a part fails or the process is told to stop.
//  3. Handing over, only if a successor replaces the process. The parts that are UntilHandOver stop at once. The others
//     go on until the gateway's last client has left.
//  4. Stopping. Readiness fails, and the servers drain together. The cleanups then run in reverse order, so a part
//     outlives every part that was built from it.
package lifecycle
