// Package planner decides which members a Pool creates, updates and deletes. It is pure: the same
// state, changes and time give the same plan. The Pool workflow records each plan in its history
// (see Record), so decisions may change without a workflow version.
//
// Every kind of replacement works in one way. A member is classified as outdated, which leaves the
// Pool short of current members. New ones are created as far as the surge allows, and outdated ones
// are deleted as far as they have been replaced, or as the budget allows.
//
// Start reading at Next. docs/reference/pool-failures.md states the rules as users see them.
//
// # One member, from create to delete
//
// A member's State is what was last observed of its proxy, and can change in any direction. Its
// Stage is how far it has ever come, and decides how much the planner will do to keep it.
//
//  1. create records the member before its proxy is started. It is Unobserved, and then Starting.
//     It already counts towards the replicas, so a slow start causes no second create.
//  2. If it is Failing before it has ever served, it is failed and no longer counts. It goes on
//     retrying, and shows its error, until its place is taken or its room is needed.
//  3. Once it is Ready and listed for the gateways, it has served (StageServed). After
//     rollout.minReady, and once a probe has passed (unverified.go), it is established
//     (StageEstablished), which proves its template.
//  4. A member that has served and stops working is down. If it is not expected to recover, it is
//     lost. If most of its entry in the spread is down too, it is also stranded.
//  5. It becomes outdated when the template changes, when it is lost, or when it is retired for its
//     age, its health, its bans, its exit or the balance of the spread (round.outdated). It no longer
//     counts towards the replicas, but serves for as long as it can. A Held member is never outdated.
//  6. remove marks it Leaving, and the workflow deletes its proxy, which drains first. Gateways
//     can extend that drain (drains.go).
//
// # The order of a round
//
// round.decide runs its steps in this order, because each needs the result of those before it.
//
//  1. trackMembers, trackLeaving, reviewFailures and checkProven bring the records up to date. Every
//     later step asks which members are ready or lost, which entries fail, and whether the template works.
//  2. checkExits, checkBans, checkDoubts, markExpired and markBlocking retire members. They only mark
//     them, so that one surge and one availability rule cover every cause.
//  3. countEntries derives the room and each entry's counts from those marks. rebalance needs the
//     counts to find an entry that has more than its share.
//  4. removeSurplus deletes the current members beyond the replicas, so that the steps that follow
//     count only members that stay.
//  5. repair and then create add members as far as the room and maxCreatesPerHour allow. repair acts
//     only during a stalled rollout, with the last template that worked (fallback.go).
//  6. removeReplaced follows create, because a member may go ahead of its replacement only if that
//     replacement is under way or can be created.
//  7. makeRoomForRepairs and makeRoom are the last resort. They act on the shortfall that step 5 has
//     left, and count the deletes of step 6 as room that is on its way. hurryDrains then sees to
//     it that this room does not take an hour, if the Pool lacks members that serve.
//  8. applySettings updates only the members that remain. trackChange and status then describe the
//     result.
//
// # Invariants
//
// The name in parentheses explains or enforces each one.
//
//   - Nothing is decided from an incomplete observation (Next).
//   - A member counts against the replicas plus the surge until it is gone, so that the limit bounds
//     the instances that exist. A stranded member counts only on its own entry (room).
//   - A member that has served is never traded for nothing (remove.go).
//   - While no member responds, the probes may be at fault, so being down is not enough to be
//     deleted (round.removeDown).
//   - No wait for a member is without a limit (hung.go).
//   - A changed template is tried on a few members before all get it (room.canaries).
package planner
