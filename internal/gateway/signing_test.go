package gateway

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

const (
	signEverything = `[{match: "*", sign: true, banStatus: [403], retryBanned: true, backoff: exit}]`
	ownInput       = `mine=("@authority");tag="web-bot-auth"`
)

// signingLab is a lab with an identity, whose HTTPS site remembers its requests.
type signingLab struct {
	*tlsLab
	// respond answers a request after it has been remembered.
	respond http.HandlerFunc

	seenMu sync.Mutex
	seen   []seenRequest
}

type seenRequest struct {
	header     http.Header
	path, exit string
	at         time.Time
}

func withSigning(inner *tlsLab) *signingLab {
	l := &signingLab{tlsLab: inner, respond: func(http.ResponseWriter, *http.Request) {}}
	l.opts.SpareConnections = true
	l.useSites(signEverything)
	l.opts.Identity = l.newIdentity()
	l.handler = func(w http.ResponseWriter, req *http.Request) {
		l.seenMu.Lock()
		l.seen = append(l.seen, seenRequest{req.Header, req.URL.Path, w.Header().Get("X-Exit"), time.Now()})
		l.seenMu.Unlock()
		l.respond(w, req)
	}
	return l
}

func simulateSigning(t *testing.T, test func(*testing.T, *signingLab)) {
	simulateSockets(t, func(t *testing.T, l *tlsLab) { test(t, withSigning(l)) })
}

func (l *signingLab) newIdentity() *botauth.Identity {
	key, _, err := botauth.GenerateKey()
	require.NoError(l.t, err)
	return &botauth.Identity{Origin: "https://bot.invalid", Keys: []botauth.Key{key}}
}

// publishedKey returns the key that a site would find in the directory.
func (l *signingLab) publishedKey() ed25519.PublicKey {
	_, body := l.opts.Identity.Directory(time.Now(), time.Now())
	var directory struct{ Keys []struct{ X string } }
	require.NoError(l.t, json.Unmarshal([]byte(body), &directory))
	key, err := base64.RawURLEncoding.DecodeString(directory.Keys[0].X)
	require.NoError(l.t, err)
	return key
}

func (l *signingLab) requestsFor(path string) []seenRequest {
	l.seenMu.Lock()
	defer l.seenMu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.seen), func(r seenRequest) bool { return r.path != path })
}

// inputOf returns the Signature-Input of the only request for a path.
func (l *signingLab) inputOf(path string) string {
	requests := l.requestsFor(path)
	require.Len(l.t, requests, 1)
	return requests[0].header.Get("Signature-Input")
}

func (l *signingLab) unsigned(token string) (list []string) {
	for _, t := range l.Statistics(sitestats.Query{Token: token}).Signing.Unsigned {
		list = append(list, fmt.Sprint(t.Token, " ", t.Host, " ", t.Reason))
	}
	return list
}

func (c crawler) getSigned(path string) response {
	req := c.newRequest(http.MethodGet, path, nil)
	req.Header.Set("Signature-Input", ownInput)
	req.Header.Set("Signature", "mine=:AAAA:")
	return c.do(req)
}

func TestSigning_SignsEachRequestAnew(t *testing.T) {
	eachVersion(t, func(t *testing.T, inner *tlsLab) {
		l := withSigning(inner)
		l.useSites(`[{match: "*", signatureAgent: dictionary}, {match: shop.invalid, sign: true}]`)
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		assert.Regexp(t, `next-hop=.*; signed$`, c.get("/").header.Get("Proxy-Status"))
		l.cutSiteConnections() // the next request may be sent on a dead connection first
		require.Equal(t, http.StatusOK, c.get("/").status)
		require.Equal(t, http.StatusOK, c.post("body").status)

		inputs := map[string]bool{}
		for _, r := range l.requestsFor("/") {
			assert.Equal(t, []string{`sig1="https://bot.invalid"`}, r.header["Signature-Agent"])
			assert.Len(t, r.header["Signature"], 1)
			inputs[r.header.Get("Signature-Input")] = true
		}
		assert.Len(t, inputs, 3)
	})
}

func TestSigning_CoversTheRequestAsTheSiteReceivesIt(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		require.Equal(t, http.StatusOK, c.do(c.newRequest(http.MethodDelete, "/a%2Fb?q=1", nil)).status)
		require.NotEmpty(t, l.inputOf("/a/b"))

		got := l.requestsFor("/a/b")[0].header
		base := `"@authority": ` + site + "\n" +
			`"@method": DELETE` + "\n" +
			`"@path": /a%2Fb` + "\n" +
			`"signature-agent": "https://bot.invalid"` + "\n" +
			`"@signature-params": ` + strings.TrimPrefix(got.Get("Signature-Input"), "sig1=")
		signature, err := base64.StdEncoding.DecodeString(strings.Split(got.Get("Signature"), ":")[1])
		require.NoError(t, err)
		assert.True(t, ed25519.Verify(l.publishedKey(), []byte(base), signature), base)
	})
}

func TestSigning_SignsAfterTheWaitWithTheSettingsOfThatMoment(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		l.useSites(`[{match: "*", rate: 0.01}]`)
		l.opts.Limits.SiteWait = 5 * time.Minute
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		assert.NotContains(t, c.get("/first").header.Get("Proxy-Status"), "signed")
		assert.Empty(t, l.inputOf("/first"))

		var waiting sync.WaitGroup
		waiting.Go(func() { c.get("/second") })
		advance(10 * time.Second)
		l.opts.Identity = l.newIdentity()
		l.editSites(`[{match: "*", rate: 0.01, sign: true}]`)
		waiting.Wait()
		arrived := l.requestsFor("/second")[0].at
		require.Greater(t, arrived.Sub(l.requestsFor("/first")[0].at), time.Minute)
		want := fmt.Sprintf(`;created=%d;keyid="%s"`, arrived.Unix(), l.opts.Identity.Keys[0].ID)
		assert.Contains(t, l.inputOf("/second"), want)
	})
}

func TestSigning_LeavesAClientsSignatureAlone(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		c.getSigned("/own")
		assert.Equal(t, ownInput, l.inputOf("/own"))
		assert.Empty(t, l.requestsFor("/own")[0].header["Signature-Agent"])

		req := c.newRequest(http.MethodGet, "/older", nil)
		req.Header.Set("Signature", `keyId="a"`)
		assert.NotContains(t, c.do(req).header.Get("Proxy-Status"), "signed")
		assert.Empty(t, l.inputOf("/older"))
		assert.Empty(t, l.unsigned(""))
	})
}

func TestSigning_NeedsTheScopeAndReportsUnsignedTraffic(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		l.useTokens("ann: scopes: [sign]", "bob: scopes: [gateway, write]", "root: scopes: [admin]")
		exits := l.exits("a")
		l.start(exits...)
		for name, isSigned := range map[string]bool{"ann": true, "bob": false, "root": true} {
			require.Equal(t, http.StatusOK, l.crawler("http://tls-intercept:secret-"+name+"@").get("/"+name).status)
			assert.Equal(t, isSigned, l.inputOf("/"+name) != "", name)
			assert.Equal(t, isSigned, l.Signs(l.opts.Tokens.Named(name), site), name)
		}

		annsLogin := "Proxy-Authorization: " + login{"", "secret-ann"}.basic() + "\r\n"
		advance(time.Second)
		require.Equal(t, http.StatusOK, l.get("/plain", annsLogin).status)
		received := exits[0].received()
		assert.Empty(t, received[len(received)-1].Header["Signature"])
		advance(time.Second)
		tunnel := l.client()
		tunnel.send("CONNECT " + site + ":443 HTTP/1.1\r\nHost: " + site + ":443\r\n" + annsLogin + "\r\n")
		require.Contains(t, tunnel.line(), " 200 ")
		all := []string{"ann " + site + " tunnel", "ann " + site + " plainHTTP", "bob " + site + " token"}
		assert.Equal(t, all, l.unsigned(""))
		assert.Equal(t, all[2:], l.unsigned("bob"))

		ann := l.crawler("http://tls-intercept:secret-ann@")
		ann.get("/")
		assert.Equal(t, all, l.unsigned(""), "some of its clients may still be wrong")
		advance(time.Minute)
		ann.get("/")
		assert.Equal(t, all[2:], l.unsigned(""))
		l.editSites(`[{match: "*", sign: true}, {match: shop.invalid, sign: false}]`)
		assert.False(t, l.Signs(l.opts.Tokens.Named("ann"), site))
		assert.Empty(t, l.unsigned(""))
		l.editSites(signEverything)
		assert.Equal(t, all[2:], l.unsigned(""))
		advance(9 * time.Minute)
		assert.Empty(t, l.unsigned(""))
	})
}

// eachSignature runs test for requests that the gateway signs, and for those that their client has.
func eachSignature(t *testing.T, test func(t *testing.T, l *signingLab, get func(path string) response)) {
	for _, isOwn := range []bool{false, true} {
		t.Run(fmt.Sprint("own signature ", isOwn), func(t *testing.T) {
			simulateSigning(t, func(t *testing.T, l *signingLab) {
				if isOwn {
					l.useSites(strings.Replace(signEverything, "sign: true", "sign: false", 1))
					l.opts.Identity = nil
				}
				test(t, l, func(path string) response {
					if isOwn {
						return l.crawler(intercepted).getSigned(path)
					}
					return l.crawler(intercepted).get(path)
				})
			})
		})
	}
}

func TestSigning_ARefusalIsNeitherRepeatedNorHeldAgainstTheExit(t *testing.T) {
	t.Parallel()
	for refusal, status := range map[string]int{"403": http.StatusForbidden, "hanging up": http.StatusBadGateway} {
		t.Run(refusal, func(t *testing.T) {
			eachSignature(t, func(t *testing.T, l *signingLab, get func(string) response) {
				l.respond = func(w http.ResponseWriter, _ *http.Request) {
					switch {
					case w.Header().Get("X-Exit") != "a":
					case status == http.StatusForbidden:
						w.WriteHeader(status)
					default:
						panic(http.ErrAbortHandler)
					}
				}
				exits := l.exits("a", "b", "c")
				l.start(exits...)
				statuses := map[int]int{}
				for i := range 60 {
					path := fmt.Sprint("/", i)
					got := get(path)
					statuses[got.status]++
					require.Contains(t, got.header.Get("Proxy-Status"), "; signed")
					advance(time.Second)
					require.NotEmpty(t, l.inputOf(path))
				}
				assert.Equal(t, map[int]int{http.StatusOK: 40, status: 20}, statuses)
				assert.Empty(t, l.banned(exits))
				assert.Empty(t, l.ejected())
			})
		})
	}
}

func TestSigning_ARateLimitPausesEveryExit(t *testing.T) {
	t.Parallel()
	eachSignature(t, func(t *testing.T, l *signingLab, get func(string) response) {
		l.respond = func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path == "/first" {
				w.Header().Set("Retry-After", "20")
				w.WriteHeader(http.StatusTooManyRequests)
			}
		}
		l.start(l.exits("a", "b")...)
		require.Equal(t, http.StatusTooManyRequests, get("/first").status)
		require.Equal(t, http.StatusOK, get("/second").status)
		assert.GreaterOrEqual(t, l.requestsFor("/second")[0].at.Sub(l.requestsFor("/first")[0].at), 20*time.Second)
	})
}

func TestSigning_FailsOverFromAnExitThatIsGone(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		exits := l.exits("a", "b")
		l.start(exits...)
		c := l.crawler(intercepted)
		require.Len(t, c.countExits(2), 2)
		// The exit dies while a request is on its way, on a connection that has been used before.
		l.respond = func(w http.ResponseWriter, _ *http.Request) {
			if w.Header().Get("X-Exit") == "a" {
				l.setReachable(exits[0], false)
				panic(http.ErrAbortHandler)
			}
		}
		assert.Equal(t, map[string]int{"b": 4}, c.countExits(4))
		assert.Equal(t, []string{"a"}, l.ejected())

		inputs := map[string]bool{}
		for _, r := range l.requestsFor("/") {
			assert.False(t, inputs[r.header.Get("Signature-Input")], "exit %s repeats a signature", r.exit)
			inputs[r.header.Get("Signature-Input")] = true
		}
	})
}

func TestSigning_SignsTheFetchOfRobotsForEveryToken(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		l.useSites(`[{match: "*", sign: true, robots: obey}]`)
		l.useTokens("bob: scopes: [gateway]")
		l.respond = func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
		l.start(l.exits("a", "b")...)
		got := l.crawler("http://tls-intercept:secret-bob@").get("/page")
		assert.Equal(t, http.StatusServiceUnavailable, got.status)
		assert.NotEmpty(t, l.inputOf("/robots.txt"))
		assert.Empty(t, l.unsigned(""))
	})
}

func TestSigning_ARefusalOfRobotsIsNotRepeated(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		l.useSites(`[{match: "*", sign: true, robots: obey}]`)
		l.respond = func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }
		exits := l.exits("a", "b")
		l.start(exits...)
		l.crawler(intercepted).get("/page")
		assert.NotEmpty(t, exits[0].received())
		assert.Empty(t, exits[1].received())
	})
}

func TestSigning_ARateLimitOnRobotsPausesEveryExit(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		l.useSites(`[{match: "*", sign: true, robots: obey, backoff: exit}]`)
		l.respond = func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "20")
			w.WriteHeader(http.StatusTooManyRequests)
		}
		l.start(l.exits("a", "b")...)
		l.crawler(intercepted).get("/page")
		sites := l.Statistics(sitestats.Query{Limit: 1}).Sites
		require.Len(t, sites, 1)
		assert.NotZero(t, sites[0].PausedUntil)
	})
}

func TestSigning_ShowsInTheStatistics(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		l.opts.AccessLog = true
		l.start(l.exits("a")...)
		l.crawler(intercepted).get("/")
		advance(time.Second)
		report := l.Statistics(sitestats.Query{Limit: 1})
		assert.Equal(t, v1.SiteLimits{SignedAs: "https://bot.invalid"}, report.Limits)
		assert.True(t, report.Sites[0].Signed)
		assert.Zero(t, report.Signing)
		assert.Equal(t, 1, strings.Count(l.logs.String(), "signed=true"))
	})
}

func TestSigning_FailsOverFromAnExitThatDiesUnderTheFirstRequest(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		exits := l.exits("a", "b")
		l.respond = func(w http.ResponseWriter, _ *http.Request) {
			if w.Header().Get("X-Exit") == "a" {
				l.setReachable(exits[0], false)
				panic(http.ErrAbortHandler)
			}
		}
		l.start(exits...)
		assert.Equal(t, "b", l.crawler(intercepted).get("/").exit)
		assert.Equal(t, []string{"a"}, l.ejected())
	})
}

func TestSigning_EndsForAWaitingRequestWhoseTokenLosesTheScope(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		l.useSites(`[{match: "*", sign: true, rate: 0.1}]`)
		rewrite := l.useTokens("ann: scopes: [sign]")
		l.start(l.exits("a")...)
		c := l.crawler("http://tls-intercept:secret-ann@")
		c.get("/first")
		var waiting sync.WaitGroup
		waiting.Go(func() { c.get("/second") })
		advance(time.Second)
		rewrite("ann: scopes: [gateway]")
		waiting.Wait()
		assert.NotEmpty(t, l.inputOf("/first"))
		assert.Empty(t, l.inputOf("/second"))
	})
}

func TestSigning_ARedirectOfRobotsNeedsTheScope(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		l.useSites(`[{match: "*", sign: true, robots: obey}]`)
		l.useTokens("bob: scopes: [gateway]")
		l.respond = func(w http.ResponseWriter, req *http.Request) {
			if req.URL.Path == "/robots.txt" {
				http.Redirect(w, req, "https://other.invalid/cart", http.StatusFound)
			}
		}
		l.start(l.exits("a")...)
		l.crawler("http://tls-intercept:secret-bob@").get("/page")
		assert.Empty(t, l.inputOf("/cart"))
	})
}

func TestSigning_APostOnASpareTunnelIsSignedWhenItIsSent(t *testing.T) {
	t.Parallel()
	simulateSigning(t, func(t *testing.T, l *signingLab) {
		l.useSites(`[{match: "*", sign: true, robots: obey, rate: 0.05}]`)
		l.start(l.exits("a")...)
		c := l.crawler(intercepted)
		for i := range 5 {
			if i == 4 {
				l.cutSiteConnections()
			}
			require.Equal(t, http.StatusOK, c.post("order").status)
			advance(time.Second)
		}
		posts := l.requestsFor("/")
		require.Len(t, posts, 5)
		for _, post := range posts {
			assert.Contains(t, post.header.Get("Signature-Input"), fmt.Sprintf(";created=%d;", post.at.Unix()))
		}
		assert.Positive(t, testutil.ToFloat64(l.metrics.spares.Used))
		assert.Positive(t, testutil.ToFloat64(l.metrics.spares.Dead))
		l.requireNoFailure()
	})
}
