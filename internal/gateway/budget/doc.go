// Package budget counts the bytes that pass between the gateway and its upstreams, and says which of the limits in
// gateway.budgets are spent.
//
// Each read and write of a socket calls Ledger.Count, which adds to an atomic counter. A review moves those counters
// into the counts by day (counts.go), compares each budget with the counts of its period, and publishes the result for
// Ledger.Refusal (review.go). The package has no goroutine: whichever call finds the result out of date does the
// review. Counts also come from other gateways and Temporal (Ledger.Merge), and from the state directory (file.go).
//
// # Invariants
//
//   - Usage that cannot be read is not zero. Until one source has given a complete record, every budget refuses, and
//     nothing is saved. So a file that can be read is always complete.
//   - A clock that jumps back does not open a new period, and one that jumps ahead erases nothing (counts.advance).
package budget
