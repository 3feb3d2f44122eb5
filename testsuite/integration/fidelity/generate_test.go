package fidelity

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// generator makes up the exchanges of one client connection.
type generator struct{ *rand.Rand }

// generated is a request and its response, as they are written.
type generated struct{ request, response string }

func (g generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

// some returns up to limit choices, perhaps with repeats.
func (g generator) some(limit int, choices ...string) (picked []string) {
	for range g.IntN(limit + 1) {
		picked = append(picked, g.pick(choices...))
	}
	return picked
}

func (g generator) method() string {
	return g.pick("GET", "GET", "GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PROPFIND", "get")
}

func (g generator) path(more ...string) string {
	parts := append(more, "a", "/", "..", "%2f", "%41", "?", "&b=", ";", "|", "{é}", `"`, "[]", "*", "http://b/")
	return "/" + strings.Join(g.some(6, parts...), "")
}

// body may look like another message, which would show a mistake in its framing.
func (g generator) body() string {
	piece := g.pick("a", "\r\n", "0\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", "GET / HTTP/1.1\r\n\r\n")
	return strings.Repeat(piece, []int{0, 1, 2, 100, 4096}[g.IntN(5)])
}

func (g generator) status() string {
	return g.pick("200", "200", "200", "201", "204", "206", "299", "302", "304", "401", "404", "500", "999")
}

func (g generator) fields(more ...string) []string {
	return g.some(8, append(more, "X-Api-Key: 1", "X-Api-Key: 2", "SOAPAction: list", "ETag: a", "X-Empty: ",
		"Pragma: no-cache", "X_under.score: caf\xe9", "Set-Cookie: a=1", "Set-Cookie: b=2", "X-Forwarded-For: a",
		"Content-Type: a/b", "Content-Encoding: br", "Date: never", "X-Long: "+strings.Repeat("a", 5000))...)
}

// head shuffles and respells the fields.
func (g generator) head(start string, fields []string, lineBreak string) string {
	g.Shuffle(len(fields), func(i, j int) { fields[i], fields[j] = fields[j], fields[i] })
	for i, field := range fields {
		if name, value, ok := strings.Cut(field, ": "); ok {
			fields[i] = g.pick(name, strings.ToLower(name), strings.ToUpper(name)) + g.pick(": ", ": ", ":", ":\t ") + value
		}
	}
	return strings.Join(slices.Concat([]string{start}, fields, []string{"", ""}), lineBreak)
}

// framedBody returns a body with a length or in chunks, and the field that says so.
func (g generator) framedBody() (field, framed string) {
	body := g.body()
	if g.IntN(2) == 0 {
		return "Content-Length: " + g.pick("", "00") + strconv.Itoa(len(body)), body
	}
	var chunks strings.Builder
	for chunk := range slices.Chunk([]byte(body), 1+g.IntN(5000)) {
		fmt.Fprintf(&chunks, g.pick("%x", "%X", "%08x", "%x;a=b", "%x ")+"\r\n%s\r\n", len(chunk), chunk)
	}
	return "Transfer-Encoding: " + g.pick("chunked", "Chunked"),
		chunks.String() + "0\r\n" + g.pick("", "x-sum: 1\r\n") + "\r\n"
}

// exchange returns one in HTTP/1.1. Its request may have any of moreFields.
func (g generator) exchange(moreFields ...string) generated {
	untidy := []string{"X-Cache(edge): hit", "X-Probe: a\x01b"}
	method := g.method()
	fields := g.fields(slices.Concat(moreFields, untidy, []string{"User-Agent: a", "Cookie: a=1", "Cookie: b=2"})...)
	field, body := "Accept: */*", ""
	if g.IntN(3) == 0 {
		field, body = g.framedBody()
	}
	start := method + " " + g.path("%", "%zz", "#", "\xff") + " HTTP/1.1"
	request := g.head(start, append(fields, field, "Host: SITE"), "\r\n") + body

	status := g.status()
	field, body = g.framedBody()
	fields = append(g.fields(append(untidy, "nonsense", ": no name", "Keep-Alive: timeout=5", field)...), field)
	if !hasBody(method, status) {
		body = ""
	}
	start = "HTTP/1.1 " + status + g.pick(" OK", " ", " Crawler  Blocked", " caf\xe9")
	hints := g.pick("", "", "HTTP/1.1 103 Early Hints\r\nlink: </a>\r\n\r\n")
	return generated{request, hints + g.head(start, fields, g.pick("\r\n", "\r\n", "\n")) + body}
}

func hasBody(method, status string) bool {
	return method != "HEAD" && status != "204" && status != "304"
}
