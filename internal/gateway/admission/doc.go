// Package admission owns everything that a request waits for and holds.
//
// Each request has a Ticket, which takes these things in this order:
//
//  1. A slot of its token, for its connection (slots.go). The connection keeps it for later requests.
//  2. A place among the requests under way (streams.go). Only an extra stream on an HTTP/2 connection can have
//     to wait for one.
//  3. The certainty that there is an exit. If there is none, it wakes a Pool (pools.go) and waits (exitwait.go).
//  4. A turn at its site (turn.go), which package pacing grants when all of the site's limits allow it.
//  5. The exit itself.
//
// Steps 3 to 5 are repeated for each attempt. An open tunnel repeats step 4 for each request inside (gate.go).
//
// The turn comes late because every client of the site competes for it. A ticket never waits while it has one: if
// step 5 finds that the exit is resting or gone, or that the client has left, it gives the turn back unused.
//
// # Waits
//
// Ticket.LastWait names what a request is waiting for (wait.go). Each wait has its own limit, because one deadline for
// all of them would fail requests just as an outage ends.
//
//	Reason        Limit                                    Error at the limit
//	ForAdmission  slotWait or idleSlotWait for a slot      429, errTokenLimit
//	              SiteWait for a place                     429, errTooManyStreams
//	              WakeTimeout for the budgets' counts      that of checkRules
//	ForRobots     those of the fetch's own ticket          that of the fetch
//	              SiteWait for a failed fetch's next try   that of package robotsguard
//	ForExit       WakeTimeout for a list or a Pool's start 503, such as errPoolStarting
//	              SiteWait during an outage                the exits' failure, marked ExitsDown
//	              the longer of the two, if both apply     likewise
//	ForTurn       SiteWait, which an outage restarts       429, turnTimedOut
//	              hopelessWait for a longer pause          429 with Retry-After
//	              shortPause with FailOnPause              likewise
//	              SiteWait after a pause that a run awaits 429, turnTimedOut
//	              TunnelWait in an open tunnel             none; the tunnel is closed
//	              none for the spacing in AwaitSend
//	ForRest       what is left of the limit of ForTurn     as for ForTurn
//	              none for the pause in Gate.Delay
//	ForIssuer     AttemptTimeout, and as much to fetch it  that of the next attempt's handshake
//
// During ForTurn and ForRest, the first bytes of its response keep an HTTP/1.1 client waiting (ahead.go).
//
// # The end of a request
//
// A rule that refuses the request, such as deny or a budget, ends it before step 1 or at any later time (rules.go).
// Once the command of a run has been asked to end, a long wait at any step ends its request too (winddown.go).
//
// Ticket.Release returns whatever the ticket has, and Ticket.Cancel ends its request at any step. The
// Controller knows all tickets, so it can revoke a token, drop the requests of clients that have left, and say how
// many connections to exits a token may keep open.
package admission
