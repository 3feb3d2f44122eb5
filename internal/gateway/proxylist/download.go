package proxylist

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/retryafter"
)

const (
	downloadTimeout = time.Minute
	maxRedirects    = 5
)

var (
	errDowngrade = errors.New("the server redirects from https to http, which would expose the list; " +
		"ask the vendor for an https URL")
	errRedirects = fmt.Errorf("the server redirects more than %d times; use the final URL", maxRedirects)
	errTruncated = errors.New("the response was cut short; if this persists, ask the vendor")
	errNoEnd     = errors.New("the response has neither a length nor a final line end, so it may be cut short; " +
		"download it to gateway.upstreamsFile instead")
	errTooLarge = fmt.Errorf("the response is larger than %s; request fewer proxies", limitfile.Size(maxFileBytes))
)

// newTransport is not instrumented, because spans record the URL.
func newTransport() *http.Transport {
	return &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
}

func newClient(transport http.RoundTripper) *http.Client {
	return &http.Client{Transport: transport, CheckRedirect: checkRedirect}
}

func checkRedirect(next *http.Request, via []*http.Request) error {
	next.Header.Del("Referer") // it would give the secret URL to the next server
	switch {
	case via[len(via)-1].URL.Scheme == schemeHTTPS && next.URL.Scheme != schemeHTTPS:
		return errDowngrade
	case len(via) > maxRedirects:
		return errRedirects
	}
	return nil
}

// download returns a complete response body. With an error, it returns how long the server asks to wait.
func download(
	ctx context.Context, client *http.Client, url string,
) (content []byte, retryAfter time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, downloadTimeout)
	defer cancel()

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, 0, withoutURL(err)
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, 0, withoutURL(err)
	}
	defer response.Body.Close()

	if code := response.StatusCode; code != http.StatusOK {
		// The server's own status text may quote the URL.
		cause := fmt.Sprint("the server answered with status ", code)
		// The body of a success may have the list's passwords, and a redirect may have led to another secret.
		if code >= http.StatusBadRequest && response.Request.URL == request.URL {
			if reason := plaintext.Refusal(response.Body, request.URL); reason != "" {
				cause += " (" + reason + ")"
			}
		}
		return nil, retryafter.Delay(response.Header, time.Now()),
			errors.New(plaintext.JoinFix(cause, "check the URL and the account with the vendor"))
	}

	if content, err = limitfile.ReadAll(response.Body, "the response", maxFileBytes); err != nil {
		return nil, 0, withoutURL(err)
	}
	// A body that only the end of the connection delimits could stop in the middle of a password.
	delimited := response.ContentLength >= 0 || len(response.TransferEncoding) > 0 || response.Uncompressed
	if !delimited && !endsWithLineEnd(content) {
		return nil, 0, errNoEnd
	}
	return content, 0, nil
}

func endsWithLineEnd(content []byte) bool {
	content = plaintext.Decode(content)
	return bytes.HasSuffix(content, []byte("\n")) || bytes.HasSuffix(content, []byte("\r"))
}

// withoutURL replaces an error of net/http with a fixed text. Removing the URL from the original
// would not do: it may also quote the host, a redirect's target or bytes of the response.
func withoutURL(err error) error {
	switch {
	case errors.Is(err, errDowngrade):
		return errDowngrade
	case errors.Is(err, errRedirects):
		return errRedirects
	case limitfile.IsTooLarge(err):
		return errTooLarge
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		return errTruncated
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("the download took longer than %s; check the network path to the vendor", downloadTimeout)
	}
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return errors.New("the server's name does not resolve; check the URL and DNS")
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return errors.New("the server's certificate is expired, untrusted or for another name; " +
			"check the URL, or name a private CA in SSL_CERT_FILE")
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return fmt.Errorf("the connection failed: %w; check the URL and the network path to the vendor", errno)
	}
	return errors.New("the server sent no valid TLS or HTTP response; check the URL's scheme and port")
}
