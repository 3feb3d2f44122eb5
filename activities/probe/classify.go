package probe

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/textproto"
	"os"
	"strings"
	"syscall"
)

// squidErrorHeader names Squid's error page.
const squidErrorHeader = "X-Squid-Error"

// responseCause classifies the final response to CONNECT.
func responseCause(status int, header textproto.MIMEHeader) Cause {
	switch {
	case status >= 200 && status <= 299:
		return CauseNone
	case status == http.StatusProxyAuthRequired, status == http.StatusUnauthorized && isProxyAuthChallenge(header):
		return CauseAuthRequired
	case status == http.StatusBadRequest:
		return CauseBadRequest
	}
	switch status {
	case http.StatusUnauthorized, http.StatusPaymentRequired, http.StatusForbidden,
		http.StatusTooManyRequests, http.StatusUnavailableForLegalReasons:
		return CauseDenied
	case http.StatusNotImplemented, http.StatusHTTPVersionNotSupported: // a web server without CONNECT
		return CauseBadResponse
	}
	switch {
	case status < 500:
		return CauseBadResponse
	case failedToResolve(status, header):
		return CauseTargetDNS
	default:
		return CauseTargetUnreachable
	}
}

// isProxyAuthChallenge reports whether a 401 comes from a proxy. Tinyproxy returns 401 instead
// of 407 for wrong credentials.
func isProxyAuthChallenge(header textproto.MIMEHeader) bool {
	return header.Get("Proxy-Authenticate") != "" || isTinyproxy(header)
}

func isTinyproxy(header textproto.MIMEHeader) bool {
	return strings.HasPrefix(strings.ToLower(header.Get("Server")), "tinyproxy")
}

// failedToResolve detects Squid's DNS errors, for which it also uses status 500.
func failedToResolve(status int, header textproto.MIMEHeader) bool {
	page := header.Get(squidErrorHeader)
	squid500 := page != "" && status == http.StatusInternalServerError
	return strings.HasPrefix(page, "ERR_DNS_FAIL") || squid500
}

// dialCause classifies a failed dial.
func dialCause(err error) Cause {
	switch {
	case isLocalError(err):
		return CauseOurs
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ECONNRESET):
		return CauseNotListening
	default:
		return CauseNotReachable
	}
}

// isLocalError reports whether err was caused by the prober's own machine.
func isLocalError(err error) bool {
	for _, local := range []error{
		syscall.EMFILE, syscall.ENFILE, syscall.EADDRNOTAVAIL, syscall.ENOBUFS, syscall.ENOMEM, syscall.EPERM,
	} {
		if errors.Is(err, local) {
			return true
		}
	}
	return false
}

// Protocol errors in the response to CONNECT.
var (
	errNotHTTP        = errors.New("the response is not HTTP")
	errTooLong        = errors.New("the response headers are too long")
	errMalformed      = errors.New("malformed HTTP response")
	errTooManyInterim = errors.New("too many 1xx responses")
)

// readCause classifies a failure to read the response to CONNECT.
func readCause(err error, bytesRead int) Cause {
	switch {
	case isLocalError(err):
		return CauseOurs
	case bytesRead > 0:
		return CauseBadResponse
	case isTimeout(err):
		return CauseTimeout
	default:
		return CauseNoResponse
	}
}

// tlsCause classifies a failed handshake.
func tlsCause(err error) Cause {
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
		return CauseNotTLS
	}
	if _, closed := errors.AsType[*net.OpError](err); closed && !isAlert(err) {
		return CauseTunnelClosed
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || isTimeout(err) {
		return CauseTunnelClosed
	}
	return CauseTLSMismatch
}

// isAlert detects a TLS alert from the peer, which crypto/tls wraps in a net.OpError.
func isAlert(err error) bool {
	_, ok := errors.AsType[tls.AlertError](err)
	return ok || strings.Contains(err.Error(), "remote error: tls:")
}

func isTimeout(err error) bool {
	var timeout net.Error
	netTimeout := errors.As(err, &timeout) && timeout.Timeout()
	return errors.Is(err, os.ErrDeadlineExceeded) || netTimeout
}
