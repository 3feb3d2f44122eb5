package fidelity

import (
	"fmt"
	"io"
	"strings"

	"github.com/stretchr/testify/require"
)

func requests() scenarios {
	all := scenarios{}
	for _, target := range []string{
		"/", "/a;b=c?d=e;f=g", "/?a=%zz&b=%&c=%4", `/{a}|^"<>\?{b}|^"`, "/é/\xff?é=\xff", "//a//b", "//a|b?c", "//",
		"/a/../b/./c/..", "/a?", "/a??", "/%2f%2F%41%7e%00", "/a%2Fb|c", "/?b=1&a=2&&b", "/a#b", "/*", "/[a]!$'()",
		"/http://other.test/@a", "/%zz", "/100%", "/" + strings.Repeat("a", 16000),
	} {
		all[fmt.Sprintf("target %.30q", target)] = func(x *exchange) {
			x.request("GET http://SITE" + target + " HTTP/1.1\nHost: SITE\n")
		}
	}
	for name, header := range map[string]string{
		"Pragma":                   "Pragma: no-cache\n",
		"another Pragma":           "Pragma: other\n",
		"Pragma and max-age":       "Pragma: no-cache\nCache-Control: max-age=5\n",
		"Cache-Control":            "Cache-Control: no-cache\n",
		"Pragma and Cache-Control": "Pragma: no-cache\nCache-Control: no-cache\n",
		"forwarding headers":       "Forwarded: for=a\nX-Forwarded-For: b\nX-Forwarded-Host: c\nX-Forwarded-Proto: d\n",
		"browser headers":          "User-Agent: a\nAccept-Encoding: br\nAuthorization: Basic YTpi\nRange: bytes=1-\n",
		"empty headers":            "User-Agent:\nX-Empty:\n",
		"an unknown expectation":   "Expect: more\n",
		"odd headers":              "x_under.score: caf\xe9\n",
		"a large header":           "Cookie: " + strings.Repeat("a", 60000) + "\n",
	} {
		all["request with "+name] = func(x *exchange) { x.request(get + header) }
	}
	for _, method := range []string{"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PROPFIND"} {
		head := method + strings.TrimPrefix(get, "GET")
		all[method+" with length 0"] = func(x *exchange) { x.request(head + emptyBody) }
		all[method+" with a body"] = func(x *exchange) {
			x.request(head+"Content-Length: 2\n", "hi")
			x.site.expect("hi")
		}
	}
	all["POST without a length"] = func(x *exchange) { x.request(post) }
	all["HTTP 1.0"] = func(x *exchange) {
		x.client.send(get10)
		x.accept().expectHead("GET / HTTP/1.0\nHost: SITE\n")
		x.respond("HTTP/1.0 200 OK\n", "page")
		require.NoError(x.t, x.site.Close())
		x.client.expectEnd("page", nil)
	}
	for name, head := range map[string]string{
		"userinfo":     "GET http://ann:plum@SITE/ HTTP/1.1\nHost: SITE\n",
		"no path":      "GET http://SITE HTTP/1.1\nHost: SITE\n",
		"HTTP://":      "GET HTTP://SITE/ HTTP/1.1\nHost: SITE\n",
		"another Host": "GET http://SITE/ HTTP/1.1\nHost: other.test\n",
		"hop-by-hop headers": get + "Connection: X-Hop, Forwarded\nX-Hop: a\nForwarded: for=b\nKeep-Alive: 5\n" +
			"Proxy-Connection: keep-alive\nTE: trailers\n",
	} {
		all["request with "+name] = func(x *exchange) {
			x.client.send(head + "\n")
			x.accept().expectHead("GET / HTTP/1.1\nHost: SITE\n")
		}
	}
	return all
}

// statusLines has a standard and a custom reason phrase.
var statusLines = map[string]string{"standard": ok, "custom": "HTTP/1.1 200 Fine\n"}

func responses() scenarios {
	all := scenarios{}
	page := func(head string) func(*exchange) {
		return func(x *exchange) {
			x.request(get)
			x.respond(head+"Content-Length: 6\n", "<html>")
			x.client.expect("<html>")
		}
	}
	for _, status := range []string{
		"200 OK", "200 ", "205 Reset Content", "299 ", "302 Moved Temporarily", "401 Unauthorized",
		"403 Crawler Blocked", "500 Internal Server Error", "502 Bad Gateway", "503 Service Unavailable", "999 Denied",
	} {
		all["status "+status] = page("HTTP/1.1 " + status + "\n")
	}
	for name, header := range map[string]string{
		"Pragma":                   "Pragma: no-cache\n",
		"another Pragma":           "Pragma: other\n",
		"Pragma and max-age":       "Pragma: no-cache\nCache-Control: max-age=5\n",
		"Cache-Control":            "Cache-Control: no-cache\n",
		"Pragma and Cache-Control": "Pragma: no-cache\nCache-Control: no-cache\n",
		"common headers":           "Date: yesterday\nContent-Type: a/b\nContent-Encoding: gzip\nLocation: /a b\n",
		"an empty header":          "X-Empty:\n",
		"a large header":           "Link: " + strings.Repeat("a", 100000) + "\n",
	} {
		all["response with "+name] = page(ok + header)
	}
	for name, c := range map[string]struct{ method, head string }{
		"HEAD":                  {"HEAD", ok + "Content-Length: 99\nContent-Type: a/b\n"},
		"HEAD without a length": {"HEAD", ok},
		"HEAD with chunks":      {"HEAD", ok + chunked},
		"200":                   {"GET", ok + emptyBody},
		"204":                   {"GET", "HTTP/1.1 204 No Content\n"},
		"204 with headers":      {"GET", "HTTP/1.1 204 No Content\nContent-Type: a/b\n" + emptyBody},
		"304":                   {"GET", "HTTP/1.1 304 Not Modified\nContent-Length: 99\nContent-Type: a/b\nETag: a\n"},
		"304 with a reason":     {"GET", "HTTP/1.1 304 Same\nContent-Length: 99\n"},
	} {
		all["no body: "+name] = func(x *exchange) {
			x.request(c.method + strings.TrimPrefix(get, "GET") + "Connection: close\n")
			x.respond(c.head)
			require.NoError(x.t, x.site.Close())
			x.client.body = x.client.in
			x.client.expectEnd("", nil)
		}
	}
	all["response with hop-by-hop headers"] = func(x *exchange) {
		x.request(get)
		x.site.send(ok + emptyBody + "Connection: X-Hop\nX-Hop: a\nKeep-Alive: 5\nProxy-Authenticate: Basic\n\n")
		x.client.expectHead(ok + emptyBody)
	}
	all["header named beside close"] = func(x *exchange) {
		x.request(get)
		x.site.send(ok + emptyBody + "Connection: close, X-Hop\nX-Hop: a\n\n")
		x.client.expectHead(ok + emptyBody)
	}
	all["response line without colon"] = func(x *exchange) {
		x.request(get)
		x.site.send(ok + "nonsense\n" + emptyBody + "\n")
		x.client.expectHead(ok + emptyBody)
	}
	all["interim responses"] = func(x *exchange) {
		x.request(get)
		x.respond("HTTP/1.1 103 Early Hints\nLink: </a>\nPragma: no-cache\nCache-Control: max-age=5\n")
		x.respond("HTTP/1.1 102 Processing\n")
		x.respond(ok+"Content-Length: 6\n", "<html>")
	}
	return all
}

func streams() scenarios {
	all := scenarios{"streamed upload": func(x *exchange) {
		x.request(post+"Content-Length: 2\n", "a")
		x.site.expect("a")
		x.client.send("b")
		x.site.expect("b")
		x.respond(ok + emptyBody)
	}}
	for kind, status := range statusLines {
		for name, c := range map[string]struct{ header, piece string }{
			"length": {"Content-Length: 3\n", "a"}, "chunks": {chunked, "1\na\n"}, "no length": {"", "a"},
		} {
			all[kind+" stream with "+name] = func(x *exchange) {
				x.request(get)
				x.respond(status + c.header)
				for range 2 {
					x.site.send(c.piece)
					x.client.expect("a")
				}
				require.NoError(x.t, x.client.Close())
				x.site.expectEnd("", nil)
			}
		}
		for _, body := range []string{"", "page"} {
			all[kind+" response ended by close "+body] = func(x *exchange) {
				x.request(get)
				x.site.send(status + "\n" + body)
				require.NoError(x.t, x.site.Close())
				x.client.expectHead(status)
				x.client.expectEnd(body, nil)
			}
		}
		for name, header := range map[string]string{"announced": "Trailer: X-Sum\nX-Sum: 0\n", "unannounced": ""} {
			all[kind+" response with "+name+" trailers"] = func(x *exchange) {
				x.request(get)
				x.respond(status+chunked+header, "1\na\n0\nX-Sum: 1\n\n")
				x.client.expectEnd("a", nil)
				require.Equal(x.t, []string{"X-Sum: 1"}, x.client.head())
			}
		}
	}
	return all
}

func cutOffs() scenarios {
	all := scenarios{"cut upload": func(x *exchange) {
		x.request(post+"Content-Length: 9\n", "half")
		x.site.expect("half")
		require.NoError(x.t, x.client.Close())
		x.site.expectEnd("", nil)
	}}
	for kind, status := range statusLines {
		for name, c := range map[string]struct {
			header, sent, want string
			err                error
		}{
			"before the body":  {"Content-Length: 9\n", "", "", nil},
			"short of length":  {"Content-Length: 9\n", "half", "half", nil},
			"before any chunk": {chunked, "", "", io.ErrUnexpectedEOF},
			"between chunks":   {chunked, "4\nhalf\n", "half", io.ErrUnexpectedEOF},
			"within a chunk":   {chunked, "9\nhalf", "half", io.ErrUnexpectedEOF},
		} {
			all[kind+" response closed "+name] = func(x *exchange) {
				x.request(get)
				x.site.send(status + c.header + "\n" + c.sent)
				require.NoError(x.t, x.site.Close())
				x.client.expectHead(status + c.header)
				x.expectCut(c.want, c.err)
			}
			all[kind+" response reset "+name] = func(x *exchange) {
				x.request(get)
				x.respond(status+c.header, c.sent)
				x.site.reset()
				x.expectCut(c.want, c.err)
			}
		}
	}
	return all
}
