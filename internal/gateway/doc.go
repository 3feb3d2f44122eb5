// Package gateway is a forward proxy that spreads its clients' traffic over upstream proxies. It serves HTTP
// CONNECT, plain HTTP and SOCKS5 on one port. docs/internals/architecture.md has a diagram of its parts.
//
// This package speaks the protocols and connects the parts, which are the packages below it. None of them imports
// this one or sees its type request. Start reading at New.
//
// # One request, from accept to close
//
//  1. Package clientconn accepts and counts the connection, and tells SOCKS5 from HTTP. A tunnel goes to
//     tunnel.go, and a request for an http:// URL to plain.go.
//  2. The password gives the token, and the user name selects the exits (auth.go).
//  3. The target passes the filter, and package admission lets the request in (dispatcher.admit). From here on,
//     its admission.Ticket has everything that it waits for and holds. It is also where deny, exits and budgets
//     refuse a request, at this step or any later one. Package robotsguard checks robots.txt next (robots.go).
//  4. The ticket waits for an exit if it must, then for a turn at the site, and then takes the exit from package
//     balancer. Package upstream makes the attempt. The balancer learns the result, and after a failure this step
//     is repeated (failover.go, retry.go). It also starts over if the site refuses the stream or its version of HTTP,
//     or omits a certificate that package sitecert can fetch (exchange.go). Package botauth signs each attempt.
//  5. The status of a plain response can pause the site, or count towards a ban in package banwatch (denial.go).
//     Package relay carries the response or the tunnel. Package closing ends a tunnel that must leave its exit.
//  6. When its response has ended, the request gets its one outcome (outcome.go). The metrics, packages requestlog and
//     sitestats, and its run all read that (recorder.go). Then the ticket is released, and the access log written.
//
// A tunnel with tls-intercept goes to package intercept after step 3. Each request inside it then takes
// steps 2 to 6 as plain HTTP does.
//
// # Runs
//
// "egressfleet run" lends the gateway a port of its own (run.go). On that port, package runport stands in for the login
// of step 2, has the CA, and counts the run's traffic. The requests of one connection stay on one exit (balancer.Stay).
// With --resume, package history saves each answer in step 5, and a later run gets it in place of step 3 (replay.go).
//
// # Edits and restarts
//
// Reconfigure passes new settings to each part (settings.go). StateParts is what package statestore keeps (state.go),
// and HandOver leaves new connections to another process (shutdown.go).
//
// # Budgets and other gateways
//
// Package upstream reports the bytes of each socket to package budget. Package peering exchanges those counts with
// other gateways, and reserves the turns of shared limits for package pacing.
//
// # What the API sees
//
// Statistics joins the counts with what other parts know now: the pauses and rates of package admission, and why the
// balancer passes over an exit. Requests lists the latest requests, and Unpause lifts a pause (statistics.go).
//
// # Invariants
//
// The name in parentheses is where each one is kept. TestModel_AllFeaturesTogether checks the first four, apart
// from buffers and descriptors.
//
//   - Everything held is counted: connections and streams (admission.Ticket.Admit), and the spares and the
//     connections to sites with their buffers (upstream.Transport). Some descriptors always stay free
//     (descriptors.Limit).
//   - A request waits for nothing while it has a site's turn (admission.Ticket.Next), and is not sent once its
//     client has left (sender.beforeSend, admission.Gate). The one exception is the wait for memory, at a site that
//     demands HTTP/2 (upstream's fitMemory).
//   - One queue applies all of a site's limits, also to retries and to the gateway's own requests (pacing.Pacer).
//   - A pause that has been lifted does not return from Temporal or from saved state (pacing.Pacer.Unpause).
//   - A request that a rule refuses takes no turn, wakes no Pool and is never sent (admission's rules.go).
//   - A ban needs pages that the exit was refused and a peer was served, and leaves another exit (banwatch.Watch).
//   - The denial of a signed request is not repeated through another exit, and counts against none (signing.go).
//   - A tunnel leaves a banned, ejected or over-age exit by a deadline (closing.Tracker).
//   - A request that is not idempotent is sent again only if the site has declared it unprocessed (request.committed).
//   - The gateway never resolves or connects to a target itself (upstream.Dialer), and never calls Temporal on the
//     path of a request.
//
// # Terms
//
//   - An exit is a proxy through which the gateway can send a request: one of the fleet, or an entry of the list.
//     Logs, metrics and package upstream call it an upstream, and the balancer calls it a candidate.
//   - An exit IP is the address that sites see. Exits can share one, and then share their bans and pauses. Those are
//     kept by balancer.Candidate.ExitID, which is the exit IP, or the ID of a list entry.
//   - A site is a group of hosts that share pauses: a registrable domain, or a subdomain whose rule allows more.
//   - An exit is ejected for all sites, or avoided for one that it fails to reach. It is banned by a site that
//     denies it access, and rests while a site has asked it to pause.
//   - A refusal is the gateway's own answer. A site's response that asks for fewer requests is a rate-limit response
//     (pacing.RateLimit). One that withholds a page or a robots.txt from an exit is a denial (banwatch.Denial).
package gateway
