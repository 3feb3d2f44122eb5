package notify

import (
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/config"
)

const updateInterval = 15 * time.Second

// owner is a Notifier, and the service behind both of its URLs.
type owner struct {
	*Notifier
	cfg   config.Config
	start time.Time
	stop  func()

	mu       sync.Mutex
	status   int
	header   http.Header
	requests []string // such as "5m0s /messages BODY"
}

func withOwner(t *testing.T, test func(t *testing.T, o *owner)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		o := &owner{Notifier: New(), start: time.Now(), status: http.StatusOK}
		o.client = &http.Client{Transport: o}
		o.cfg = config.Config{Installation: "crawl", Notify: config.Notify{
			After: 5 * time.Minute, URL: config.SecretURL{Key: "notify.url", Value: "https://a.invalid/messages"},
		}}
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { o.Run(ctx) })
		o.stop = func() {
			cancel()
			running.Wait()
		}
		test(t, o)
	})
}

func (o *owner) RoundTrip(r *http.Request) (*http.Response, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	o.requests = append(o.requests, fmt.Sprint(time.Since(o.start), " ", r.URL.Path, " ", string(body)))
	return &http.Response{StatusCode: o.status, Header: o.header, Body: http.NoBody}, err
}

// lasts reports problems for a while, with the notifier's own, and returns the requests of that time.
func (o *owner) lasts(d time.Duration, complete bool, problems ...v1.FleetProblem) []string {
	o.requests = nil
	for end := time.Now().Add(d); time.Now().Before(end); <-time.After(updateInterval) {
		o.Update(o.cfg, append(o.Problems(), problems...), complete)
		synctest.Wait()
	}
	return o.requests
}

func critical(kind, summary string) v1.FleetProblem {
	return v1.FleetProblem{Severity: v1.SeverityCritical, Kind: kind, Summary: summary, Cause: "c", Next: "n"}
}

func TestNotifier_BatchesProblemsThatLast(t *testing.T) {
	withOwner(t, func(t *testing.T, o *owner) {
		a, b, c := critical("A", "a"), critical("B", "b"), critical("C", "c")
		require.Empty(t, o.lasts(updateInterval, true, a))
		require.Empty(t, o.lasts(updateInterval, true, a, b))
		require.Equal(t, []string{
			`5m0s /messages {"text":"egressfleet crawl\nCRITICAL: a\n  Cause: c\n  Next: n"}`,
			`6m0s /messages {"text":"egressfleet crawl\nCRITICAL: b\n  Cause: c\n  Next: n\n` +
				`CRITICAL: c\n  Cause: c\n  Next: n"}`,
		}, o.lasts(time.Hour, true, a, b, c))

		require.Empty(t, o.lasts(updateInterval, true, b, c))
		require.Len(t, o.lasts(5*updateInterval, true, c), 1)
		o.stop()
		require.Contains(t, o.requests[1], "resolved: b", "a stop does not wait for the next minute")
	})
}

func TestNotifier_DeliversWhatHappenedWhileTheServiceWasDown(t *testing.T) {
	withOwner(t, func(t *testing.T, o *owner) {
		o.status = http.StatusTooManyRequests
		o.header = http.Header{"Retry-After": {"600"}}
		require.Len(t, o.lasts(20*time.Minute, true, critical("A", "a")), 2)
		require.Equal(t, "notify.url: it answers 429 Too Many Requests.", o.Problems()[0].Cause)
		require.Equal(t, o.start.Add(5*time.Minute), o.Problems()[0].Since)

		o.status = http.StatusOK
		sent := o.lasts(time.Hour, true)
		require.Len(t, sent, 1)
		require.Regexp(t, `CRITICAL: a.*resolved: a"}$`, sent[0])
		require.Empty(t, o.Problems())
	})
}

func TestNotifier_RepeatsARefusedMessageOnlyWithNewsOrAnotherURL(t *testing.T) {
	withOwner(t, func(t *testing.T, o *owner) {
		file := filepath.Join(t.TempDir(), "url")
		o.cfg.Notify.URL = config.SecretURL{Key: "notify.url", File: file}
		o.lasts(time.Minute, true)
		require.Contains(t, o.Problems()[0].Cause, "notify.urlFile: ")

		require.NoError(t, os.WriteFile(file, []byte("\ufeffhttps://a.invalid/typo\r\n"), 0o600))
		o.lasts(time.Minute, true)
		require.Empty(t, o.Problems())
		o.status = http.StatusNotFound
		a, b := critical("A", "a"), critical("B", "b")
		require.Len(t, o.lasts(time.Hour, true, a), 1)
		require.Len(t, o.lasts(time.Hour, true, a, b), 1)

		o.status = http.StatusOK
		require.NoError(t, os.WriteFile(file, []byte("https://a.invalid/right"), 0o600))
		sent := o.lasts(time.Hour, true, a, b)
		require.Len(t, sent, 1)
		require.Regexp(t, `/right .*CRITICAL: a.*CRITICAL: b`, sent[0])
	})
}

func TestNotifier_PingsEachMinuteOnlyWhileTheFleetWorks(t *testing.T) {
	withOwner(t, func(t *testing.T, o *owner) {
		o.cfg.Notify.URL = config.SecretURL{}
		o.cfg.Notify.Heartbeat = config.SecretURL{Key: "notify.heartbeat", Value: "https://a.invalid/ping"}
		ofToken := critical(v1.ProblemBudgetSpent, "")
		ofToken.Token = "shop"
		warning := v1.FleetProblem{Severity: v1.SeverityWarning, Kind: v1.ProblemPoolFailing}
		pings := o.lasts(10*time.Minute, true, critical(v1.ProblemSitePaused, ""), ofToken, warning)
		require.Len(t, pings, 10)
		require.Equal(t, "1m0s /ping egressfleet crawl was last known to work at 2000-01-01 00:01:00 UTC", pings[1])

		require.Empty(t, o.lasts(10*time.Minute, false))
		require.Empty(t, o.lasts(10*time.Minute, true, critical(v1.ProblemPoolFailing, "")))
		require.Empty(t, o.lasts(10*time.Minute, true, v1.FleetProblem{Kind: v1.ProblemPoolStarting}))
		o.status = http.StatusNotFound
		require.Len(t, o.lasts(2*time.Minute, true), 2)
		require.Equal(t, "The heartbeat cannot be sent to notify.heartbeat", o.Problems()[0].Summary)
	})
}

func TestPost_SaysWhyWithoutTheURL(t *testing.T) {
	t.Parallel()
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Query().Get("answer") {
		case "redirect":
			http.Redirect(w, r, "/", http.StatusFound)
		case "echo":
			http.Error(w, "archived: "+r.URL.Path, http.StatusBadRequest)
		case "cut":
			panic(http.ErrAbortHandler)
		default:
			_, _ = io.WriteString(w, r.URL.Query().Get("answer"))
		}
	})
	plain := httptest.NewServer(handler)
	defer plain.Close()
	untrusted := httptest.NewUnstartedServer(handler)
	untrusted.Config.ErrorLog = log.New(io.Discard, "", 0)
	untrusted.StartTLS()
	defer untrusted.Close()

	refusal := func(cause string) *Error { return &Error{Cause: cause, Fix: refusalFix, isFinal: true} }
	for url, want := range map[string]*Error{
		plain.URL + "/SECRET?answer=OK":                  nil,
		plain.URL + "/SECRET?answer=OK+(not+found)":      refusal("it knows no such check"),
		plain.URL + "/SECRET?answer=OK+(rate+limited)":   {Cause: "it is rate limited", Fix: outageFix},
		plain.URL + "/SECRET?answer=redirect":            refusal("it answers 302 Found"),
		plain.URL + "/SECRET?answer=echo":                refusal("it answers 400 Bad Request: “archived: /***”"),
		plain.URL + "/SECRET?answer=cut":                 {Cause: "the connection fails", Fix: networkFix},
		untrusted.URL + "/SECRET":                        {Cause: "its certificate is not trusted", Fix: networkFix},
		strings.Replace(plain.URL, "http:", "https:", 1): {Cause: "it does not speak HTTPS", Fix: networkFix},
	} {
		require.Equal(t, want, post(t.Context(), newClient(), config.Secret(url), messageType, nil), url)
	}
}

func TestSend_TriesAgainOnlyIfThatCanHelp(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader([]int{http.StatusBadGateway, http.StatusOK, http.StatusForbidden}[min(requests.Add(1)-1, 2)])
	}))
	defer service.Close()
	var cfg config.Config
	cfg.Notify.URL = config.SecretURL{Key: "notify.url", Value: config.Secret(service.URL)}
	require.NoError(t, Send(t.Context(), cfg, "text"))
	require.EqualError(t, Send(t.Context(), cfg, "text"), "notify.url: it answers 403 Forbidden")
	require.EqualValues(t, 3, requests.Load())
}
