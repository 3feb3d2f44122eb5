// Package history saves the answers that a run gets, and gives them to the later runs of the same crawl.
//
// A wrong answer is a fault, and a request that is sent again is not. So whatever is in doubt or damaged is simply not
// found, and the site is asked.
//
// # Which answer a request gets
//
// Two requests are the same if their keys (request.go) and their cookies (cookies.go) are. A run gets each answer once,
// oldest first, and never one that it has saved itself, so a loop that polls a URL gets on (history.go). A site's
// answer may also depend on the earlier requests of a session, which no key can show. sessions.go looks for signs
// of that.
//
// # Files
//
// A history has a numbered directory for each run. Package resume of the command line creates and deletes those. Each
// worker that serves the run writes files of its own there, named after the time at which it began, because two
// workers overlap during a restart:
//
//	NAME.warc.gz      the answers of up to segmentBytes, as WARC 1.1 with a gzip member for each record (record.go)
//	NAME-N.warc.gz    one longer answer, as a record and its continuations; it has PartSuffix until it is whole
//	NAME.csv          a line for each answer, written after the answer (index.go)
//	used              a byte for each answer of the earlier runs, which is 1 once this run has had it
//
// Nothing is synced. A loss of power can therefore damage any of the files, and an answer is given only after its
// checksum and its key have been compared.
//
// A history is stored data: later releases must read these files, and compute the same keys.
package history
