package worker

import (
	"bytes"
	"io"
	"slices"
)

// unsolicited is the part of net/http's message that precedes the quoted data.
const unsolicited = "Unsolicited response received on idle HTTP channel"

// siteDataFilter keeps the data of sites out of the standard log package.
//
// When a server sends more than its response, such as a body beyond its Content-Length,
// net/http's Transport logs the surplus with log.Printf. It has no setting for another logger.
type siteDataFilter struct{ w io.Writer }

// Write relies on package log, which passes one whole message per call.
func (f siteDataFilter) Write(message []byte) (int, error) {
	kept := message
	if prefix, _, found := bytes.Cut(message, []byte(unsolicited)); found {
		kept = slices.Concat(prefix, []byte(unsolicited+"\n"))
	}
	if _, err := f.w.Write(kept); err != nil {
		return 0, err
	}
	return len(message), nil
}
