// Package fleetreplay replays the open workflows of an installation with the code of this build, which tells an
// operator whether the build can take over a running fleet. It only lists workflows and reads their histories.
//
// Run lists the workflows, and RunFiles reads exported histories instead. Both pass each history to a replayer. The
// SDK's own replayer is made for histories that have ended, and misjudges an open one in these ways, which this package
// corrects:
//
//   - It does not compare the commands of the last completed workflow task if another task has started since. And it
//     takes the cancellations that follow a cancel request for extra commands, if no task has handled that request yet.
//     So a history is cut after the commands of its last completed task; see completedPart.
//   - It accepts code that ends the workflow in that task, although the run is open; see runObserver.
//   - A payload that cannot be decrypted may look like a fault of the code, or go unnoticed, as that of a failure does.
//     So all payloads are tried first; see checkReadable.
//
// The SDK's errors quote payloads, which hold specs. Only withoutPayloads may pass one on.
package fleetreplay
