package http1

import (
	"bufio"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// LayoutKey is the entry of an http.Header that records the order and spelling of the fields as they were read. It
// has the start of each line, such as "x-api-key: ", and no values. No field can have this name, because of its colon.
//
// The other entries may be edited freely. Remove this one before giving the header to a client of net/http.
const LayoutKey = "Layout:"

const typicalFields = 12

// validName accepts any visible ASCII, as browsers do, and not only the tokens of RFC 9110.
func validName(name string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || r == ':' })
}

// oneLine replaces the bytes that a recipient could take for the end of a line (RFC 9110, section 5.5).
var oneLine = strings.NewReplacer("\r", " ", "\n", " ", "\x00", " ").Replace

// writeFields writes h and an empty line, and uses up h. The fields of its layout come first, as they were written,
// and then the others by name.
func writeFields(w *bufio.Writer, h http.Header) {
	for _, label := range h[LayoutKey] {
		name, _, _ := strings.Cut(label, ":")
		key := http.CanonicalHeaderKey(name)
		if values := h[key]; len(values) > 0 {
			writeLine(w, label, oneLine(values[0]))
			h[key] = values[1:]
		}
	}
	others := make([]string, 0, typicalFields)
	for name, values := range h {
		if len(values) > 0 && validName(name) {
			others = append(others, name)
		}
	}
	slices.Sort(others)
	for _, name := range others {
		for _, value := range h[name] {
			writeLine(w, name, ": ", oneLine(value))
		}
	}
	writeLine(w)
}

// writeLine leaves errors for Flush to report.
func writeLine(w *bufio.Writer, parts ...string) {
	for _, part := range parts {
		_, _ = w.WriteString(part)
	}
	_, _ = w.WriteString("\r\n")
}

// Elements returns the members of a field that is a comma-separated list, including empty ones. The result may be
// values itself.
func Elements(values []string) (elements []string) {
	if len(values) == 1 && !strings.ContainsAny(values[0], ","+whitespace) {
		return values
	}
	for _, value := range values {
		for element := range strings.SplitSeq(value, ",") {
			elements = append(elements, strings.Trim(element, whitespace))
		}
	}
	return elements
}

// ExpectsContinue reports whether the sender of req may wait for 100 Continue before it sends the body.
func ExpectsContinue(req *http.Request) bool {
	return !IsHTTP10(req) && httpguts.HeaderValuesContainsToken(req.Header["Expect"], "100-continue")
}

// AsksToClose reports whether a message is the last on its connection (RFC 9112, section 9.3).
func AsksToClose(h http.Header, isHTTP10 bool) bool {
	if httpguts.HeaderValuesContainsToken(h["Connection"], "close") {
		return true
	}
	return isHTTP10 && !httpguts.HeaderValuesContainsToken(h["Connection"], "keep-alive")
}
