package traffic

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"sync/atomic"
	"time"
)

// requestTimeout allows for a busy machine.
const requestTimeout = 2 * time.Minute

var nextHopPattern = regexp.MustCompile(`next-hop="default/([^"]*)"`)

// Request is the outcome of one request.
type Request struct {
	URL        string
	Start, End time.Time
	Body       string
	Err        error // nil only for a whole response with status 200
	// Member is the proxy that has accepted the request, if a gateway has named one. The proxy that an error names does
	// not count: it is the last one that the gateway has tried, and may have been dead before the request arrived.
	Member string
}

func (r Request) String() string {
	return fmt.Sprintf("%s %s via %q: %v\n", r.Start.Format(time.StampMilli), r.URL, r.Member, r.Err)
}

// Failures returns the requests that have failed.
func Failures(requests []Request) []Request {
	return slices.DeleteFunc(slices.Clone(requests), func(r Request) bool { return r.Err == nil })
}

// memberKey tells a CONNECT where to note its member.
type memberKey struct{}

// Transport returns a transport for Send that opens a connection to proxy for each request, and so never retries one.
// A caller that enables keep-alives must use POST, because Go repeats a GET that fails on a reused connection.
func Transport(proxy *url.URL, config *tls.Config) *http.Transport {
	return &http.Transport{
		Proxy:             http.ProxyURL(proxy),
		TLSClientConfig:   config,
		DisableKeepAlives: true,
		OnProxyConnectResponse: func(ctx context.Context, _ *url.URL, _ *http.Request, resp *http.Response) error {
			if member, ok := ctx.Value(memberKey{}).(*atomic.Value); ok {
				return checkResponse(resp, member)
			}
			return nil
		},
	}
}

// Send makes one request without a body.
func Send(ctx context.Context, transport *http.Transport, method, url string) Request {
	r := Request{URL: url, Start: time.Now()}
	var member atomic.Value // a transport dials in another goroutine, which can outlast the request
	r.Body, r.Err = exchange(ctx, transport, method, url, &member)
	r.End = time.Now()
	r.Member, _ = member.Load().(string)
	return r
}

func exchange(ctx context.Context, via *http.Transport, method, url string, member *atomic.Value) (string, error) {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, memberKey{}, member), requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, http.NoBody)
	if err != nil {
		return "", err
	}
	resp, err := via.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return string(body), errors.Join(checkResponse(resp, member), err)
}

func checkResponse(resp *http.Response, member *atomic.Value) error {
	status := resp.Header.Get("Proxy-Status")
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s (%s)", resp.Status, status)
	}
	if match := nextHopPattern.FindStringSubmatch(status); match != nil {
		member.Store(match[1])
	}
	return nil
}
