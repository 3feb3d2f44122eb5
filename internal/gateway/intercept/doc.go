// Package intercept plays the site inside a client's tunnel, so that the gateway can treat each request in it
// like plain HTTP.
//
// Server.Open completes the client's TLS handshake with a certificate from the gateway's CA, makes sure that
// HTTP follows, and hands the connection to an HTTP server. Its handler finds the Tunnel with FromContext, and
// Tunnel.Resolve keeps each request to the tunnel's site. The package knows nothing of exits or limits.
package intercept
