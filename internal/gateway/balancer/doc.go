// Package balancer chooses the upstream for each attempt of a request, and learns from the results which
// upstreams work. It opens no connection: its checks go through a Prober.
//
// The inventory merges the fleet and the list into a table of candidates (inventory.go). A group is the
// part of that table which one user name and token may use (group.go). A Selection takes candidates from its
// group, in rotation, by sticky id or by connection (pick.go, sessions.go, stay.go), and is told how each attempt went.
// The exits of a site's rule and the spent budgets of providers make the group smaller (restrictions.go).
//
// A failure that is plainly the upstream's own ejects it for every site (ejection.go). Any other failure counts
// only once another upstream has reached the same host (blame.go), and leads to avoiding the upstream for that
// site (sitehealth.go). Checks readmit it without spending a client's request (checks.go). A request that has
// no working upstream learns whether one may return (outage.go). Exits that answer but find no name or no route have
// either lost their network, or met a dead host; a connection to something else shows which (offline.go,
// networkcheck.go).
//
// ExitStates tells people which upstreams a selection would pass over, and why (states.go).
//
// Balancer.mu guards groups, rotations, doubts and sticky ids. The functions of a Query are called while it is held.
package balancer
