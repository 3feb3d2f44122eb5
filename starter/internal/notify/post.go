package notify

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/retryafter"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/telemetry"
)

const (
	postTimeout    = 10 * time.Second
	maxAnswerBytes = 4 << 10

	// FileFix is for a URL's file that cannot be read.
	FileFix    = "put the URL into that file, and nothing else"
	networkFix = "correct the URL, and check that this machine reaches it without a proxy"
	refusalFix = "correct what the service's answer names, or get a new URL from the service"
	outageFix  = "wait until the service takes requests again"
)

// Error is why a request was not accepted.
type Error struct {
	Cause, Fix string
	// isFinal is true if the same request would fail again.
	isFinal    bool
	retryAfter time.Duration
}

func (f *Error) Error() string { return f.Cause }

// newClient returns a client that ignores the proxy variables, which may name the gateway whose failure it reports. It
// follows no redirect, which would turn the POST into a GET that seems to succeed.
func newClient() *http.Client {
	return &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true, ForceAttemptHTTP2: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       postTimeout,
	}
}

// post makes one attempt.
func post(ctx context.Context, client *http.Client, target config.Secret, contentType string, body []byte) *Error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, string(target), bytes.NewReader(body))
	if err != nil {
		return &Error{Cause: "it is not a valid URL", Fix: networkFix, isFinal: true}
	}
	request.Header.Set("Content-Type", contentType)
	request.Header.Set("User-Agent", "egressfleet/"+telemetry.Version())
	response, err := client.Do(request)
	if err != nil {
		return &Error{Cause: describe(err), Fix: networkFix}
	}
	defer response.Body.Close()
	answer, _ := io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes))
	return judge(response, strings.TrimSpace(string(answer)), request.URL)
}

func judge(response *http.Response, answer string, target *url.URL) *Error {
	code := response.StatusCode
	f := &Error{Cause: strings.TrimSpace(fmt.Sprintf("it answers %d %s", code, http.StatusText(code)))}
	switch {
	// The hosted healthchecks.io gives these two with 200.
	case answer == "OK (not found)":
		return &Error{Cause: "it knows no such check", Fix: refusalFix, isFinal: true}
	case answer == "OK (rate limited)":
		return &Error{Cause: "it is rate limited", Fix: outageFix}
	case code < http.StatusMultipleChoices:
		return nil
	case code == http.StatusTooManyRequests, code == http.StatusRequestTimeout, code >= http.StatusInternalServerError:
		f.Fix = outageFix
		f.retryAfter = retryafter.Delay(response.Header, time.Now())
	default:
		f.Fix = refusalFix
		f.isFinal = true
	}
	// The body of a redirect has only another URL, which is as secret.
	if reason := plaintext.Refusal(strings.NewReader(answer), target); reason != "" && code >= http.StatusBadRequest {
		f.Cause += ": “" + reason + "”"
	}
	return f
}

// describe puts an error into words of its own, because those of the standard library have the URL or its host.
func describe(err error) string {
	_, isDNS := errors.AsType[*net.DNSError](err)
	_, isCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	errno, isSystem := errors.AsType[syscall.Errno](err)
	netErr, _ := errors.AsType[net.Error](err)
	switch {
	case isDNS:
		return "its host cannot be looked up"
	case isCertificate:
		return "its certificate is not trusted"
	case errors.Is(err, http.ErrSchemeMismatch):
		return "it does not speak HTTPS"
	case isSystem:
		return "the connection fails: " + errno.Error()
	case netErr != nil && netErr.Timeout():
		return "it does not answer within " + postTimeout.String()
	default:
		return "the connection fails"
	}
}

// Send posts one message now, for a command that is about to exit. It tries a few times.
func Send(ctx context.Context, cfg config.Config, text string) error {
	body := bodyOf("egressfleet " + cfg.Installation + "\n" + text)
	return sendNow(ctx, cfg.Notify.URL, messageType, body)
}

// Ping posts one heartbeat now.
func Ping(ctx context.Context, cfg config.Config) error {
	return sendNow(ctx, cfg.Notify.Heartbeat, heartbeatType, heartbeatOf(cfg.Installation, time.Now()))
}

func sendNow(ctx context.Context, setting config.SecretURL, contentType string, body []byte) error {
	const attempts, pause, longestPause = 3, 2 * time.Second, 30 * time.Second
	target, err := setting.Read()
	if err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		f := post(ctx, newClient(), target, contentType, body)
		if f == nil {
			return nil
		}
		givesUp := f.isFinal || attempt == attempts || f.retryAfter > longestPause
		if givesUp || sleep.For(ctx, max(pause, f.retryAfter)) != nil {
			return fmt.Errorf("%s: %w", setting.Key, f)
		}
	}
}

const (
	messageType   = "application/json"
	heartbeatType = "text/plain; charset=utf-8"
)

// heartbeatOf returns the body of a ping. ntfy shows the last one when the pings stop, so it must make sense then.
func heartbeatOf(installation string, now time.Time) []byte {
	at := now.UTC().Format(time.DateTime)
	return fmt.Appendf(nil, "egressfleet %s was last known to work at %s UTC", installation, at)
}
