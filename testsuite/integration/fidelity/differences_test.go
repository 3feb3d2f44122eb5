package fidelity

import (
	"io"
	"strings"
	"syscall"

	"github.com/stretchr/testify/require"
)

const get10 = "GET http://SITE/ HTTP/1.0\n\n"

// differences holds the messages that a proxy does not pass on unchanged, with both behaviours.
func differences() scenarios {
	refused := func(head, code string) func(*exchange) {
		return func(x *exchange) {
			x.client.send(head + "\n")
			if x.reference {
				x.accept().head()
				x.site.send(ok + emptyBody + "\n")
			}
			x.client.expectStatus(x.either("200", code))
		}
	}
	badResponse := func(head string) func(*exchange) {
		return func(x *exchange) {
			x.request(get)
			require.NoError(x.t, x.listener.Close()) // or a gateway's next attempt would wait for it
			x.site.send(head + "\n")
			x.client.expectStatus(x.either(strings.Fields(head)[1], "502"))
		}
	}
	return scenarios{
		"request line without colon":   refused(get+"nonsense\n", "400"),
		"no Host":                      refused("GET http://SITE/ HTTP/1.1\n", "400"),
		"request transfer coding":      refused(post+"Transfer-Encoding: gzip\n", "501"),
		"response transfer coding":     badResponse(ok + "Transfer-Encoding: gzip, chunked\n"),
		"conflicting response lengths": badResponse(ok + "Content-Length: 1\nContent-Length: 2\n"),
		"status below 100":             badResponse("HTTP/1.1 099 Low\n"),
		"upgrade that was not offered": badResponse(switching + upgrade),
		"interim reason phrase": func(x *exchange) {
			x.request(get)
			x.site.send("HTTP/1.1 103 Soon\n\n")
			x.client.expectHead("HTTP/1.1 103 " + x.either("Soon", "Early Hints"))
		},
		"half-closing client": func(x *exchange) {
			x.request(get)
			require.NoError(x.t, x.client.CloseWrite())
			if x.reference { // tinyproxy passes on the head, but does not wait for the body
				x.respond(ok + "Content-Length: 4\n")
				x.client.expectEnd("", nil)
				return
			}
			x.site.expectEnd("", nil)
			got, err := io.ReadAll(x.client.in)
			require.NoError(x.t, err)
			require.NotContains(x.t, string(got), "200 OK")
		},
	}
}

const (
	switching = "HTTP/1.1 101 Switching Protocols\n"
	upgrade   = "Connection: Upgrade\nUpgrade: websocket\n"
	expect    = "Expect: 100-continue\nContent-Length: 2\n"
	forbidden = "HTTP/1.1 403 Forbidden\nContent-Length: 2\n"
)

// beyondTinyproxy expects what a direct connection would show. Tinyproxy finishes an upload before
// it reads the response, removes Upgrade, serves one request per connection and hides resets.
func beyondTinyproxy() scenarios {
	all := scenarios{
		"repeated headers": func(x *exchange) { // tinyproxy 1.11.1 keeps only the first
			x.request(get + "Cookie: b=1\nCookie: a=2\nUser-Agent: b\nUser-Agent: a\n")
			x.respond(ok + emptyBody + "Set-Cookie: b=1\nSet-Cookie: a=2\n")
		},
		"full duplex": func(x *exchange) {
			x.request(post + chunked)
			x.respond(ok + chunked)
			for range 2 {
				x.client.send("1\na\n")
				x.site.expect("a")
				x.site.send("1\nb\n")
				x.client.expect("b")
			}
		},
		"early response to a stalled upload": func(x *exchange) {
			x.request(post + "Content-Length: 9\n")
			x.respond(forbidden, "no")
			x.client.expectEnd("no", nil)
		},
		"early response and reset during an upload": func(x *exchange) {
			x.request(post + "Content-Length: 9999999999\n")
			go func() {
				for err := error(nil); err == nil; {
					_, err = x.client.Write(make([]byte, 64<<10))
				}
			}()
			x.site.expect(string(make([]byte, 256<<10)))
			x.site.send(forbidden + "\nno")
			x.site.reset()
			x.client.expectHead(forbidden)
			x.client.expect("no")
		},
		"upload that goes on after its acknowledgement": func(x *exchange) {
			x.request(post + "Content-Length: 2\n")
			x.respond(ok+"Content-Length: 2\n", "ok")
			x.client.expect("ok")
			x.client.send("hi")
			x.site.expect("hi")
		},
		"expectation refused": func(x *exchange) {
			x.request(post + expect)
			x.respond(forbidden, "no")
			x.site.expectEnd("", nil)
		},
		"expectation met": func(x *exchange) {
			x.request(post + expect)
			x.respond("HTTP/1.1 100 Continue\n")
			x.client.send("hi")
			x.site.expect("hi")
			x.respond(ok + emptyBody)
		},
		"expectation met late": func(x *exchange) {
			x.request(post + expect)
			x.client.expectStatus("100")
			x.client.send("hi")
			x.site.expect("hi")
			x.site.send("HTTP/1.1 100 Continue\n\n")
			x.respond(ok + emptyBody)
		},
		"request trailers": func(x *exchange) {
			x.request(post + chunked + "Trailer: X-Sum\n")
			x.client.send("1\na\n0\nX-Sum: 1\n\n")
			x.site.expectEnd("a", nil)
			require.Equal(x.t, []string{"X-Sum: 1"}, x.site.head())
		},
		"cut chunked upload": func(x *exchange) {
			x.request(post+chunked, "1\na\n")
			x.site.expect("a")
			require.NoError(x.t, x.client.Close())
			x.site.expectEnd("", io.ErrUnexpectedEOF)
		},
		"query without a path": func(x *exchange) {
			x.client.send("GET http://SITE?a=/b HTTP/1.1\nHost: SITE\n\n")
			x.accept().expectHead("GET /?a=/b HTTP/1.1\nHost: SITE\n")
		},
		"keep-alive, with a fresh connection for each POST": func(x *exchange) {
			x.request(get)
			x.respond(ok + emptyBody)
			for range 2 {
				x.request(post+"Content-Length: 2\n", "hi")
				x.site.expect("hi")
				x.respond(ok + emptyBody)
			}
		},
		"upgrade with early bytes and a half-close": func(x *exchange) {
			x.request(get+upgrade, "ping")
			x.respond(switching+upgrade, "pong")
			x.client.expect("pong")
			require.NoError(x.t, x.client.CloseWrite())
			x.site.expectEnd("ping", nil)
			x.site.send("bye")
			require.NoError(x.t, x.site.Close())
			x.client.expectEnd("bye", nil)
		},
		"upgrade reset by the client": func(x *exchange) {
			x.request(get + upgrade)
			x.respond(switching + upgrade)
			x.client.reset()
			x.site.expectEnd("", syscall.ECONNRESET)
		},
		"upgrade refused": func(x *exchange) {
			x.request(get + upgrade)
			x.respond(forbidden, "no")
		},
	}
	for kind, status := range statusLines {
		all[kind+" response without a length reset"] = func(x *exchange) {
			x.request(get)
			x.respond(status, "half")
			x.site.reset()
			x.expectCut("half", io.ErrUnexpectedEOF)
		}
		all[kind+" response to HTTP 1.0 cut"] = func(x *exchange) {
			x.client.send(get10)
			x.accept().head()
			x.site.send("HTTP/1.1 103 Early Hints\n\n" + status + chunked + "\n4\nhalf\n")
			x.client.expectStatus("200")
			x.client.expect("half")
			require.NoError(x.t, x.site.Close())
			x.expectCut("", syscall.ECONNRESET)
		}
	}
	return all
}
