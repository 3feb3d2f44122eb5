package gateway

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strconv"
)

// applyMaxForwards counts this hop in a TRACE or OPTIONS request (RFC 9110, section 7.6.2). It returns
// the gateway's own response if req may not be forwarded, and otherwise nil.
func applyMaxForwards(req *http.Request) *http.Response {
	if req.Method != http.MethodTrace && req.Method != http.MethodOptions {
		return nil
	}
	hops, err := strconv.ParseUint(req.Header.Get("Max-Forwards"), 10, 64)
	if err != nil {
		return nil
	}
	if hops > 0 {
		req.Header.Set("Max-Forwards", strconv.FormatUint(hops-1, 10))
		return nil
	}
	header, body := http.Header{}, new(bytes.Buffer)
	if req.Method == http.MethodTrace { // section 9.3.8
		header.Set("Content-Type", "message/http")
		fmt.Fprintf(body, "TRACE %s %s\r\nHost: %s\r\n", req.URL, req.Proto, req.URL.Host)
		omit := map[string]bool{"Authorization": true, "Cookie": true}
		_ = req.Header.WriteSubset(body, omit)
		body.WriteString("\r\n")
	}
	header.Set("Content-Length", strconv.Itoa(body.Len()))
	return &http.Response{
		Status: "200 OK", StatusCode: http.StatusOK, Header: header, Request: req,
		Body: io.NopCloser(body), ContentLength: int64(body.Len()),
	}
}
