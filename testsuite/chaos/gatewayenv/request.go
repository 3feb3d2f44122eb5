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
)

func (p protocol) tunnels() bool { return p == connect || p == socks5 }

const (
	stickyIDs   = 50
	clockFormat = "15:04:05.000"
)

// plan describes a request. The client and the site both derive it from the id.
type plan struct {
	id         uint64
	protocol   protocol
	session    string // sticky id, or empty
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
	if random.IntN(100) == 0 {
		p.size += 512 << 10 // reaches the relay's bulk path
	}
	return p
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
