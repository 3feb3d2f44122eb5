// Package proxy implements the Proxy workflow, which creates an instance, watches it, replaces it
// when needed, and closes once the proxy is deleted. docs/internals/architecture.md has a diagram of
// its phases.
//
// # Rounds
//
// The workflow is a control loop, not a sequence of steps. Each round reads the instance
// (observe.go), records what it saw (observation.go), picks a plan with the pure function decide
// (decide.go), makes at most one Create or Delete (actions.go), publishes the status (status.go,
// publish.go) and waits (wait.go). Updates and signals never call the provider. They change the
// state, and end the wait if the change needs a round. Start reading at Workflow.Run.
//
// # One proxy, from apply to delete
//
//  1. The first apply starts the workflow with a spec. The proxy is Pending. The first round has
//     no instance to read, so it calls Create, and the proxy is Provisioning.
//  2. The wait is a watch: an activity that polls Get until the instance changes. Its result is the
//     next round's observation. Once the instance has an address, the proxy is Running.
//  3. The next wait probes the proxy (firstprobe.go). It enters discovery when a probe passes.
//  4. The workflow then sits in a slow watch. Scheduled workflows send it health verdicts
//     (health.go), and a hint when the provider's listing disagrees with it (signals.go).
//  5. A later apply (apply.go) changes the spec. If the instance no longer matches it, a round makes
//     the proxy Replacing, lets open connections finish (drain.go) and calls Delete. When a read
//     confirms that the instance is gone, the round calls Create, and step 2 follows. A stopped
//     instance and a replace request (replace.go) take the same path.
//  6. A delete (delete.go) makes the proxy Deleting. It drains and deletes the instance in the same
//     way, and the workflow closes when the instance is gone.
//
// A provider error never fails the workflow. Its class selects the phase and the next attempt
// (decideFailure), and the status keeps it until an attempt succeeds (failure.go).
// "Contract §n" refers to docs/reference/provider-contract.md.
//
// # Invariants
//
// The function in parentheses describes the ordering that would break each one.
//
//   - An instance that may exist is never forgotten. A Create counts from the moment that it is sent
//     (State.beginCreate, State.hasObsoleteCreate), and a NotFound only once it is confirmed
//     (State.lossConfirmed). Only a delete with skipCleanup, or on a host that is no longer
//     configured, leaves an instance behind, and the Result names it.
//   - A proxy has at most one instance. The old one is confirmed gone before Create is called
//     (decideActive).
//   - A working instance is not deleted while the user-data or login of its successor is
//     unavailable (entity.observeSecrets).
//   - An address leaves discovery before its instance is deleted (entity.withdraw). A new one
//     waits for a probe, if there is a target to probe (State.gateOnProbe).
//   - Continue-as-new loses no signal (entity.flush), repeats no update (resource.Register) and
//     shortens no backoff (entity.inheritedWait).
//   - Every history that a release recorded still replays (versions.go).
//
// # Terms
//
//   - A hint is a signal that asks for a round. It may be wrong, so the round reads the instance.
//   - A member is a proxy that a Pool owns (member.go).
//   - A mark is what the provider stores on an instance: its owner, its UID and its spec.
package proxy
