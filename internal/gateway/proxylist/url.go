package proxylist

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"time"
)

const (
	firstRetry = 5 * time.Second
	maxRetry   = 5 * time.Minute
	// maxRetryAfter keeps one wrong header from stopping the downloads for good.
	maxRetryAfter = time.Hour
)

// OpenURL returns a list that the first Reload downloads, and later ones after each refresh interval. It is empty until
// then, so that a vendor's outage delays nothing else; see Loaded.
//
// The URL usually holds an API key, so no part of it appears in an error or a log line.
func OpenURL(url string, refresh time.Duration, opts Options) (*File, error) {
	return openURL(&urlSource{url: url, refresh: refresh, client: newClient(newTransport())}, opts)
}

func openURL(from *urlSource, opts Options) (*File, error) {
	return newFile(from, opts, slog.String("source", "gateway.upstreamsURL"))
}

// urlSource decides when to download.
type urlSource struct {
	url     string
	refresh time.Duration
	client  *http.Client

	due     time.Time
	backoff time.Duration // 0 after a success
}

func (s *urlSource) load(ctx context.Context, p parser, entries int) (l *list, err error) {
	if time.Now().Before(s.due) {
		return nil, errNotDue
	}
	content, retryAfter, err := download(ctx, s.client, s.url)
	if err == nil {
		l, err = parseDownload(p, content, entries)
	}
	if err != nil {
		s.backoff = min(max(2*s.backoff, firstRetry), maxRetry, s.refresh)
		s.due = time.Now().Add(max(s.backoff, min(retryAfter, max(maxRetryAfter, s.refresh))))
		return nil, err
	}
	s.backoff = 0
	s.due = time.Now().Add(s.refresh)
	return l, nil
}

// parseDownload also rejects an error message that was sent with status 200 and mentions an address.
func parseDownload(p parser, content []byte, previousEntries int) (*list, error) {
	l, err := p.parse(content)
	if err != nil {
		return nil, err
	}
	if n := len(l.entries); l.skipped >= n && 2*n <= previousEntries {
		return nil, fmt.Errorf("the response looks like an error message, with %d invalid lines and %d proxies; "+
			"check the account with the vendor", l.skipped, n)
	}
	return l, nil
}
