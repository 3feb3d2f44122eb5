package kubeapi

import (
	"errors"
	"net/http"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// errNotPod indicates a bug in this package.
var errNotPod = errors.New("tracked object is not a Pod")

// Fault intercepts a request and reports whether it wrote the response.
type Fault func(w http.ResponseWriter, r *http.Request, a Action) bool

// Only restricts f to one verb and resource.
func Only(verb, resource string, f Fault) Fault {
	return func(w http.ResponseWriter, r *http.Request, a Action) bool {
		return a.Verb == verb && a.Resource == resource && f(w, r, a)
	}
}

// OnlyIn restricts f to one namespace.
func OnlyIn(namespace string, f Fault) Fault {
	return func(w http.ResponseWriter, r *http.Request, a Action) bool {
		return a.Namespace == namespace && f(w, r, a)
	}
}

// Once restricts f to the first request.
func Once(f Fault) Fault {
	var once sync.Once
	return func(w http.ResponseWriter, r *http.Request, a Action) (handled bool) {
		once.Do(func() { handled = f(w, r, a) })
		return handled
	}
}

// FailWith responds with err as a Kubernetes Status.
func FailWith(err error) Fault {
	return func(w http.ResponseWriter, _ *http.Request, _ Action) bool { writeError(w, err); return true }
}

// Body responds with a raw HTTP response.
func Body(status int, header map[string]string, body []byte) Fault {
	return func(w http.ResponseWriter, _ *http.Request, _ Action) bool {
		for key, value := range header {
			w.Header().Set(key, value)
		}
		w.WriteHeader(status)
		_, _ = w.Write(body)
		return true
	}
}

// DropConnection aborts the request without executing it.
func DropConnection(http.ResponseWriter, *http.Request, Action) bool { panic(http.ErrAbortHandler) }

// GatewayNotFound responds with the generic 404 of a misrouted request, which does not mean that
// the object is missing.
func GatewayNotFound(w http.ResponseWriter, r *http.Request, a Action) bool {
	if a.Verb == "list" {
		writeError(w,
			apierrors.NewGenericServerResponse(http.StatusNotFound, "get", schema.GroupResource{}, "", "", 0, false))
		return true
	}
	page := []byte("<html><body><h1>404 Not Found</h1></body></html>")
	return Body(http.StatusNotFound, map[string]string{"Content-Type": "text/html"}, page)(w, r, a)
}

// OverQuota returns the error for an exhausted ResourceQuota.
func OverQuota() error {
	status := apierrors.NewForbidden(schema.GroupResource{Resource: "pods"}, "proxy-x", errNotPod)
	status.ErrStatus.Message = `pods "proxy-x" is forbidden: exceeded quota: small, ` +
		`requested: pods=1, used: pods=5, limited: pods=5`
	return status
}

// KeepPending keeps Pods from starting until restore is called.
func (s *Server) KeepPending() (restore func()) {
	s.withLock(func() { s.faults.keepPending = true })
	return func() { s.withLock(func() { s.faults.keepPending = false }) }
}

// LimitPageSize caps the number of items in a list response.
func (s *Server) LimitPageSize(size int64) { s.withLock(func() { s.faults.pageSize = size }) }

// SwapToken invalidates the current token and returns its replacement.
func (s *Server) SwapToken() (token string) {
	s.withLock(func() {
		s.token += "-next"
		token = s.token
	})
	return token
}

func (s *Server) withLock(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// Stall blocks all requests until release is called.
func (s *Server) Stall() (release func()) {
	released := make(chan struct{})
	restore := s.Break(func(_ http.ResponseWriter, r *http.Request, _ Action) bool {
		select {
		case <-released:
		case <-r.Context().Done():
		}
		return false
	})
	return sync.OnceFunc(func() { restore(); close(released) })
}

// DropResponse executes the request and then aborts it without responding.
func (s *Server) DropResponse(_ http.ResponseWriter, r *http.Request, a Action) bool {
	if _, err := s.handle(r, a); err != nil {
		return false
	}
	panic(http.ErrAbortHandler)
}

// Do calls fn and then lets the request through.
func Do(fn func()) Fault {
	return func(http.ResponseWriter, *http.Request, Action) bool { fn(); return false }
}

// OnUnauthorized calls fn once, just before the next token is rejected.
func (s *Server) OnUnauthorized(fn func()) {
	s.withLock(func() { s.faults.unauthorized = sync.OnceFunc(fn) })
}

// Connections returns a function that counts open connections.
func (s *Server) Connections() func() int {
	return func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.open
	}
}
