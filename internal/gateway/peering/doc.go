// Package peering lets the gateways in gateway.peers keep one delay, one rate and one budget together, and tell
// each other of pauses, slowdowns and bans.
//
// # Staying in touch
//
// Once a second, a gateway resolves gateway.peers, greets each new address and sends it an exchange (links.go). The
// exchange and its answer carry the counts of budgets that the other side lacks (usage.go). The answer also has the
// pauses, unpauses, bans and lifts that the caller has not heard from that gateway (news.go). The gateways that accept
// an exchange are the members of this gateway's view (view.go).
//
// # Keeping one pace
//
// What a gateway learns about a site's pace does not wait for the next exchange. It calls each member at once
// (paces.go).
//
// A gateway that starts asks for all of that before it grants a turn, or is ready (catchup.go).
//
// # Taking turns
//
// Each site has one owner among the members, by rendezvous hashing. A gateway with a waiting turn reserves a window in
// the owner's pacing.Calendar (reserve.go). The owner does the same, so it has no advantage.
//
// # Who may call
//
// Each process has a random secret, and its ID is the secret's hash. A greeting returns the ID to anyone. Any other
// call carries the secret, and is accepted if the callee has got its hash from an address in its own gateway.peers
// (serve.go). So a gateway trusts only the processes at its listed addresses. An API token gives no access.
//
// # Invariants
//
//   - A window is cut by the round trip at both ends, so a slow network makes a site slower, never faster (windowOf).
//   - A listed gateway that takes no part keeps its share of each limit, because it may be crawling (Group.Stretch).
//   - A gateway waits one spacing after a site's owner has changed, because the new owner does not know the last
//     start (view.ownerOf). That includes its own start, before which it must also have called its peers.
//   - A gateway that has closed its port owns nothing, but goes on calling. Those that know it introduce it to
//     gateways that start later (Group.Leave).
package peering
