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
//
// # Malformed messages
//
// A header's name may have any visible ASCII character, and its value may have control bytes. Responses are treated
// more leniently than requests, because a crawler cannot correct a site. A number is the status that the client gets.
//
//	Mistake                                  In a response                     In a request
//	A header line without a valid name       the line is dropped               400
//	Space around a name; CR or NUL in value  repaired                          400
//	"chunked" twice, or "identity"           repaired                          501
//	Chunks in HTTP/1.0, or with a bare LF    repaired                          400
//	The same length twice                    one is kept                       one is kept
//	Both chunks and a length                 the length is dropped (*)         the length is dropped
//	Chunks announced in a 204 or 304         the header is dropped
//	Conflicting or malformed lengths         502, unless chunked or bodiless   400
//	Another transfer coding                  502, unless offered in TE         501
//	Headers that are too large               502 above MaxResponseHead         431 above the limit plus 4 KiB
//	Headers that are cut off                 502                               the connection closes
//	A malformed first line                   502, except for case and spacing  400
//	No Host in HTTP/1.1, or two                                                400
//	An upgrade that was not offered          502
//	More data than announced                 the rest is dropped
//
// (*) The client gets 502 if the response is in HTTP/1.0, or if either header has a space around its name.
package http1
