// Package run has no code. The packages below it are "egressfleet run":
//
//   - runner has its steps, and uses the packages of standalone to start and delete the fleet.
//   - clientenv makes the command's environment.
//   - process follows the command's processes, and notices connections that bypass the proxy.
//   - runsummary says what became of the run.
//   - runreport keeps the summaries and the lists of the latest runs in the folder, for "egressfleet status".
package run
