// Package upstream talks to upstream proxies. It is the only part of the gateway that opens connections,
// and it connects to nothing but a Proxy.
//
// A Dialer opens tunnels and pings proxies. Dialer.Attempt supplies the proxy's login, and cancels an attempt
// whose proxy has gone silent. A Transport sends HTTP requests, either to the proxy or to the site through a
// tunnel, and keeps idle connections within the Allowance of their token. Each failure is classified as a
// proxyerr.Error, from which the caller decides whether to try another proxy.
//
// Transport.Send (exchange.go) picks a version of HTTP (version.go), takes or opens a connection (connect.go), and
// sends the request on it (serverconn.go, http2.go). It returns a ResendError if the site wants the request again.
//
// If a proxy denies a request for an unusual port, ports.go finds out whether that port is the cause.
//
// A new tunnel starts from a spare connection if there is one. spares.go decides how many are kept, greet.go uses
// them, and crowding.go closes them at a proxy that is full.
//
// Every connection is closed soon after it has died silently, whatever it is used for (relay.Liveness). A shared
// HTTP/2 connection is also closed if its proxy freezes (exitwatch.go), or if its site answers no ping (http2.go).
package upstream
