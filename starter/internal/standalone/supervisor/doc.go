// Package supervisor runs the two processes of a fleet on this machine, Temporal and the worker. It knows nothing of
// Pools, providers or the files from which its Config comes.
//
// A caller uses a Supervisor in this order:
//
//  1. Open opens the ports, which then stay open across restarts.
//  2. PrepareDatabase migrates the database for another version of Temporal, or refuses that version.
//  3. StartTemporal and StartWorker each return when their process works. Between them, the caller has the database
//     to itself.
//  4. Either Keep starts a process again whenever it exits or gets stuck, or Watch tells the caller of the first exit.
//  5. Stop ends every process, and closes the ports.
//
// While Keep runs, each process belongs to the goroutine of its keeper. Only Replace, CheckExits and the histories may
// be called then. Replace does its work on those goroutines, so it never races with a restart after a crash.
package supervisor
