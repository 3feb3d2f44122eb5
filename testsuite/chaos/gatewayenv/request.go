package gatewayenv

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"
)

type protocol string

const (
	connect   protocol = "CONNECT"
	socks5    protocol = "SOCKS5"
	plainGET  protocol = "GET"
	plainPOST protocol = "POST"
	// keepAlive is a GET in a CONNECT tunnel that carries one request after another.
	keepAlive protocol = "keep-alive"
)

func (p protocol) tunnels() bool { return p == connect || p == socks5 }

const (
	stickyIDs   = 50
	clockFormat = "15:04:05.000"
)

// Each kind of traffic has its own range of ids, from which the site knows how to respond.
const (
	firstKeepAliveID = 1 << 32
	firstSiteFaultID = 2 << 32
)

// plan describes a request. The client and the site both derive it from the id.
type plan struct {
	id         uint64
	protocol   protocol
	session    string // sticky id, or empty
	site       string // blockedSite or otherSite, for requests through the stub exits
	size       int    // of the response, and of a POST's body
	slow       bool   // the site pauses in the middle of the body
	lateHeader bool   // the site pauses before the header instead
}

// planOf is pseudo-random, because a fixed cycle could align with the gateway's rotation.
func planOf(id uint64) plan {
	random := rand.New(source(id)) //nolint:gosec // test data
	p := plan{
		id: id, protocol: []protocol{connect, socks5, plainGET, plainPOST}[random.IntN(4)],
		size: 2 + random.IntN(16<<10), slow: random.IntN(10) == 0, lateHeader: random.IntN(2) == 0,
	}
	if random.IntN(4) == 0 {
		p.session = fmt.Sprint("s", random.IntN(stickyIDs))
	}
	switch {
	case id >= firstSiteFaultID:
		p.protocol, p.slow = []protocol{connect, socks5}[random.IntN(2)], false
		p.site = []string{blockedSite, otherSite}[random.IntN(2)]
		if p.session != "" && p.site == blockedSite {
			p.session += "b" // this id may move, unlike those of otherSite
		}
	case id >= firstKeepAliveID:
		p = plan{id: id, protocol: keepAlive, size: p.size}
	case random.IntN(100) == 0:
		p.size += 512 << 10 // reaches the relay's bulk path
	}
	return p
}

// delay is how long the site pauses.
func (p plan) delay() time.Duration {
	switch {
	case p.slow:
		return slowDuration
	case p.protocol == keepAlive:
		return keepAliveDuration
	}
	return 0
}

// body is different for each request, so that mixed-up responses are detected.
func (p plan) body() []byte {
	body := make([]byte, p.size)
	_, _ = source(p.id).Read(body)
	return body
}

func source(id uint64) *rand.ChaCha8 {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], id)
	return rand.NewChaCha8(seed)
}

// request is what the client and the site saw of one request.
type request struct {
	plan
	visit
	start, end time.Time
	nextHop    string // the proxy that the gateway named in Proxy-Status
	reused     bool   // an earlier request opened its tunnel
	err        error
}

// visit is the site's record of a request.
type visit struct {
	exitIP     string // source of the last attempt that reached the site
	deliveries int
}

func (r request) String() string {
	return fmt.Sprintf("request %d (%s, slow=%t, session=%q) from %s to %s, next hop %q, exit %q", r.id, r.protocol,
		r.slow, r.session, r.start.Format(clockFormat), r.end.Format(clockFormat), r.nextHop, r.exitIP)
}
