// Package robots reads robots.txt files as RFC 9309 says, and keeps their rules. It makes no request itself.
//
// A Reader takes the text from a response (body.go, decode.go). Parse keeps the group of one agent (parse.go), as a
// File that judges paths (file.go, rules.go, path.go). The Cache holds the File of each Origin, or the Exits to which
// the site has refused it (cache.go, evict.go).
// It lets all requests that need a file share a fetch (load.go), and describes the files for the statistics
// (report.go).
//
// A site writes the file and often the URLs too, so nothing here takes time or memory without a bound.
//
// docs/reference/robots.md lists where this package differs from Google's parser.
package robots
