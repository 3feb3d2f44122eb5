package upstream

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
)

// redactLogin overwrites an upstream's login in a response that may quote the request: an answer to
// TRACE, or a redirect or error page of a proxy that errorPage does not know. Other responses are
// left alone, because a short login could occur in a download by chance.
func redactLogin(resp *http.Response, l basicauth.Login) {
	mayQuote := resp.StatusCode >= http.StatusMultipleChoices || resp.Request.Method == http.MethodTrace
	if l == (basicauth.Login{}) || !mayQuote {
		return
	}
	secrets := spellings(l)
	resp.Status = string(redact([]byte(resp.Status), secrets))
	for _, values := range resp.Header {
		for i, value := range values {
			values[i] = string(redact([]byte(value), secrets))
		}
	}
	resp.Body = &redactingReader{ReadCloser: resp.Body, secrets: secrets}
}

// base64Escapers are the ways in which Base64 is escaped in URLs.
var base64Escapers = []*strings.Replacer{
	strings.NewReplacer("+", "%2B"),
	strings.NewReplacer("+", "%2b"),
	strings.NewReplacer("/", "%2F"),
	strings.NewReplacer("/", "%2f"),
	strings.NewReplacer("+", "%2B", "/", "%2F"),
	strings.NewReplacer("+", "%2b", "/", "%2f"),
}

// spellings returns l as a page may quote it: decoded, or in Base64 with or without URL escapes.
func spellings(l basicauth.Login) (all [][]byte) {
	encoded := strings.TrimRight(strings.TrimPrefix(l.Header(), "Basic "), "=")
	texts := []string{encoded}
	for _, escaper := range base64Escapers {
		texts = append(texts, escaper.Replace(encoded))
	}
	if l.Password != "" {
		texts = append(texts, l.User+":"+l.Password)
	}
	slices.Sort(texts)
	for _, text := range slices.Compact(texts) {
		all = append(all, []byte(text))
	}
	return all
}

// redact overwrites each secret in data. It keeps the length, so that Content-Length stays true.
func redact(data []byte, secrets [][]byte) []byte {
	for _, secret := range secrets {
		data = bytes.ReplaceAll(data, secret, bytes.Repeat([]byte("*"), len(secret)))
	}
	return data
}

// redactingReader redacts a stream. It holds back only bytes that may be the start of a secret.
type redactingReader struct {
	io.ReadCloser
	secrets [][]byte
	pending []byte // read and redacted
	ready   int    // how much of pending may be returned
	err     error
}

func (r *redactingReader) Read(p []byte) (int, error) {
	for r.ready == 0 && r.err == nil && len(p) > 0 {
		var n int
		n, r.err = r.ReadCloser.Read(p)
		r.pending = redact(append(r.pending, p[:n]...), r.secrets)
		r.ready = len(r.pending)
		if r.err == nil {
			r.ready -= partialSecret(r.pending, r.secrets)
		}
	}
	n := copy(p, r.pending[:r.ready])
	r.pending, r.ready = slices.Delete(r.pending, 0, n), r.ready-n
	if r.ready > 0 {
		return n, nil
	}
	return n, r.err
}

// partialSecret returns the length of the longest end of data with which a secret starts.
func partialSecret(data []byte, secrets [][]byte) (longest int) {
	for _, secret := range secrets {
		for n := min(len(data), len(secret)-1); n > longest; n-- {
			if bytes.HasSuffix(data, secret[:n]) {
				longest = n
			}
		}
	}
	return longest
}
