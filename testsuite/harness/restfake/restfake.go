// Package restfake is the HTTP layer of the fakes of JSON APIs that take a bearer token. It can also
// validate their traffic against an OpenAPI document.
package restfake

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/httpfault"
)

// Exchange is a request and the API's response.
type Exchange struct {
	Request      *http.Request // its Pattern names the operation
	RequestBody  []byte
	Status       int // zero if the API has not processed the request yet
	Header       http.Header
	ResponseBody []byte
}

// Object is a JSON object. Responses do not use an SDK's types, which cannot express null.
type Object map[string]any

// Request is a request whose body has been read.
type Request struct {
	*http.Request
	Payload []byte
	// ResponseHeader is the header of the response.
	ResponseHeader http.Header
}

// ID returns the path's wildcard "id", or zero if it is not a number.
func (r Request) ID() int64 {
	id, _ := strconv.ParseInt(r.PathValue("id"), 10, 64)
	return id
}

// HasToken reports whether the request carries the bearer token.
func (r Request) HasToken(token string) bool { return r.Header.Get("Authorization") == "Bearer "+token }

// Response is the result of a request.
type Response struct {
	Status int
	Body   Object
	Lost   bool // the connection is closed instead
}

// JSON returns a response. A nil body is omitted.
func JSON(status int, body Object) Response { return Response{Status: status, Body: body} }

// Handler serves an operation.
type Handler func(Request) Response

// API describes a fake.
type API struct {
	// Routes are the handlers by http.ServeMux pattern.
	Routes map[string]Handler
	// Lock is held until a response is encoded, so that it may refer to the fake's state.
	Lock func() (unlock func())
	// Serve applies what all operations share, such as authentication, and may call the handler.
	Serve func(Request, Handler) Response
	// Observe, if not nil, receives each exchange before the client does.
	Observe func(Exchange)
}

// Start serves the API on loopback, behind faults, until the test ends.
func (a API) Start(t testing.TB) (url string, faults *httpfault.Injector) {
	mux := http.NewServeMux()
	for pattern, handle := range a.Routes {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { a.exchange(w, r, handle) })
	}
	faults = &httpfault.Injector{Next: mux}
	listener := httptest.NewServer(faults)
	t.Cleanup(listener.Close)
	return listener.URL, faults
}

func (a API) exchange(w http.ResponseWriter, r *http.Request, handle Handler) {
	payload, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	out, encoded := a.respond(Request{r, payload, w.Header()}, handle)
	if a.Observe != nil {
		a.Observe(Exchange{r, payload, out.Status, w.Header().Clone(), encoded})
	}
	if out.Lost {
		panic(http.ErrAbortHandler)
	}
	w.WriteHeader(out.Status)
	_, _ = io.Copy(w, bytes.NewReader(encoded))
}

func (a API) respond(r Request, handle Handler) (Response, []byte) {
	defer a.Lock()()
	out := a.Serve(r, handle)
	if out.Body == nil {
		return out, nil
	}
	r.ResponseHeader.Set("Content-Type", "application/json")
	encoded, err := json.Marshal(out.Body)
	if err != nil {
		panic(err)
	}
	return out, encoded
}

// Page is a numbered page of a listing. Number and Last count from 1.
type Page struct{ Number, Size, Last int }

// Paginate returns the items that the parameters page and per_page select. They are never nil.
func Paginate[T any](r Request, items []T, defaultSize, maxSize int) ([]T, Page) {
	number, _ := strconv.Atoi(r.URL.Query().Get("page"))
	size, _ := strconv.Atoi(r.URL.Query().Get("per_page"))
	if size <= 0 {
		size = defaultSize
	}
	number, size = max(number, 1), min(size, maxSize)
	selected := items[min((number-1)*size, len(items)):min(number*size, len(items))]
	return append([]T{}, selected...), Page{number, size, max(1, (len(items)+size-1)/size)}
}

// TokenFile returns the path of a new file that holds the token.
func TokenFile(t testing.TB, token string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte(token+"\n"), 0o600))
	return path
}

// LoopbackAddress returns the nth address of a loopback range in which nothing listens. A worker connects to its
// proxies, and a test must not leave the machine.
func LoopbackAddress(n int) netip.Addr {
	return netip.MustParseAddr(fmt.Sprintf("127.51.%d.%d", 100+n/254%100, n%254+1))
}

// Timestamp formats t as in RFC 3339.
func Timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
