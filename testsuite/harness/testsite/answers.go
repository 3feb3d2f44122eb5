package testsite

import (
	"cmp"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// ServePage answers with the exit that the site sees.
func ServePage(w http.ResponseWriter, _ *http.Request, v Visit) { _, _ = io.WriteString(w, v.Exit()) }

// Forbid answers with 403.
func Forbid(w http.ResponseWriter, _ *http.Request, _ Visit) { w.WriteHeader(http.StatusForbidden) }

// CompressedCaptcha is a refusal that has status 200, and shows only once it is decompressed.
func CompressedCaptcha(w http.ResponseWriter, _ *http.Request, _ Visit) {
	w.Header().Set("Content-Encoding", "gzip")
	z := gzip.NewWriter(w)
	_, _ = io.WriteString(z, strings.Repeat("Solve this CAPTCHA. ", 100))
	_ = z.Close()
}

// RespondWith sends a status and headers, given as names and values.
func RespondWith(status int, headers ...string) Answer {
	return func(w http.ResponseWriter, _ *http.Request, _ Visit) {
		for i := 0; i < len(headers); i += 2 {
			w.Header().Set(headers[i], headers[i+1])
		}
		w.WriteHeader(status)
	}
}

// Banning gives one exit the refusal, and serves the others.
func Banning(exit string, refusal Answer) Answer {
	return func(w http.ResponseWriter, r *http.Request, v Visit) {
		if v.Exit() == exit {
			refusal(w, r, v)
		} else {
			ServePage(w, r, v)
		}
	}
}

// BanningFirstExit gives the refusal to the exit of the first request.
func BanningFirstExit(refusal Answer) Answer {
	var exit string
	return func(w http.ResponseWriter, r *http.Request, v Visit) {
		exit = cmp.Or(exit, v.Exit())
		Banning(exit, refusal)(w, r, v)
	}
}

// RefusingOnce gives the first request the refusal.
func RefusingOnce(refusal Answer) Answer {
	next := refusal
	return func(w http.ResponseWriter, r *http.Request, v Visit) {
		next(w, r, v)
		next = ServePage
	}
}

// PageURLs returns the URLs from base/0 to base/n-1.
func PageURLs(base string, n int) (urls []string) {
	for i := range n {
		urls = append(urls, fmt.Sprintf("%s/%d", base, i))
	}
	return urls
}
