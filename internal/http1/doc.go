// Package http1 reads and writes HTTP/1 messages for a proxy. Packages h1server and h1client run it on connections.
//
// It uses the types of net/http, whose own codec does not suit a proxy that must not change messages. It sorts
// and respells header fields, adds some, and refuses targets and response heads that browsers accept.
//
// Leniency must never let two parties disagree on where a message ends, or one request would get the response to
// another. Three rules prevent that:
//
//   - A message whose length is in doubt is refused (framing.go).
//   - A message that needed a repair is the last on its connection (Close is set in the request or response).
//   - A body is always decoded and framed anew, so the next party never sees the sender's framing.
//
// The fuzz tests check that this package and net/http find the same end in every message that both accept. The two
// exceptions are fields that net/http ignores; see responseFraming.
package http1
