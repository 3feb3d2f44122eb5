// Package robots reads robots.txt files as RFC 9309 says, and keeps their rules. It makes no request itself.
//
// A Reader takes the text from a response (body.go). Parse keeps the group of one agent (parse.go), as a File that
// judges paths (file.go, path.go). The Cache holds the File of each Origin (cache.go), lets all requests that need
// one share a fetch (load.go), and describes them for the statistics (report.go).
//
// A site writes the file and often the URLs too, so nothing here takes time or memory without a bound.
//
// docs/reference/robots.md lists where this package differs from Google's parser.
package robots
