// Package kubeapi is a fake Kubernetes API server with fault injection.
package kubeapi

import (
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	clienttesting "k8s.io/client-go/testing"
)

// Server serves client-go's object tracker over HTTPS. It adds authentication, RBAC, UIDs, label
// selectors, pagination and a Pod lifecycle.
type Server struct {
	*httptest.Server
	rules []Rule // permissions of the token

	mu      sync.Mutex
	objects clienttesting.ObjectTracker
	version int
	token   string
	reads   map[string]int // per Pod, since its creation or deletion
	used    []string       // distinct permissions exercised
	calls   []string
	open    int // connections
	faults  faults
}

type faults struct {
	intercept    Fault
	unauthorized func() // called before a token is rejected
	keepPending  bool
	pageSize     int64 // 0 means the client's limit
}

// The number of reads after which a Pod is running, or gone once deleted.
const (
	readsToStart  = 2
	readsToDelete = 3
)

// New starts a server that grants the rules, and stops it at the end of the test.
func New(t testing.TB, rules []Rule) *Server {
	t.Helper()
	s := &Server{
		objects: clienttesting.NewObjectTracker(scheme, codecs.UniversalDecoder()),
		reads:   map[string]int{}, token: Token, rules: rules,
	}
	s.Server = httptest.NewUnstartedServer(http.HandlerFunc(s.serve))
	s.EnableHTTP2 = true
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			s.withLock(func() { s.open++ })
		case http.StateClosed, http.StateHijacked:
			s.withLock(func() { s.open-- })
		default:
		}
	}
	s.StartTLS()
	t.Cleanup(s.Close)
	return s
}

// Authority returns the server's CA certificate as PEM.
func (s *Server) Authority() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	a := actionOf(r)
	s.mu.Lock()
	s.calls = append(s.calls, a.Verb+" "+a.Resource)
	token, intercept, onUnauthorized := s.token, s.faults.intercept, s.faults.unauthorized
	s.mu.Unlock()
	if r.Header.Get("Authorization") != "Bearer "+token {
		if onUnauthorized != nil {
			onUnauthorized()
		}
		writeError(w, apierrors.NewUnauthorized("Unauthorized"))
		return
	}
	if intercept != nil && intercept(w, r, a) {
		return
	}
	if !s.allowed(a) {
		writeError(w, apierrors.NewForbidden(schema.GroupResource{Group: a.Group, Resource: a.Resource}, a.Name,
			fmt.Errorf("the user %q cannot %s resource %q in API group %q in the namespace %q",
				"system:serviceaccount:egressfleet:worker", a.Verb, a.Resource, a.Group, a.Namespace)))
		return
	}
	response, err := s.handle(r, a)
	if err != nil {
		writeError(w, err)
		return
	}
	encode(w, response)
}

func (s *Server) handle(r *http.Request, a Action) (any, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch a.Verb + " " + a.Resource {
	case "get version":
		return map[string]string{"gitVersion": "v1.36.3", "major": "1", "minor": "36"}, nil
	case "get readyz":
		return "ok", nil
	case "create selfsubjectaccessreviews":
		return s.review(r)
	case "get pods":
		return s.readPod(a)
	case "list pods":
		return s.listPods(r, a)
	case "delete pods":
		return s.deletePod(r, a)
	}
	switch a.Verb {
	case "get":
		return s.objects.Get(a.gvr(), a.Namespace, a.Name)
	case "create":
		return s.create(r, a)
	case "update":
		obj, err := decode(r)
		if err != nil {
			return nil, err
		}
		return obj, s.objects.Update(a.gvr(), obj, a.Namespace)
	default:
		return nil, apierrors.NewMethodNotSupported(schema.GroupResource{Resource: a.Resource}, a.Verb)
	}
}

func (s *Server) review(r *http.Request) (any, error) {
	obj, err := decode(r)
	if err != nil {
		return nil, err
	}
	review, ok := obj.(*authorizationv1.SelfSubjectAccessReview)
	if !ok {
		return nil, apierrors.NewBadRequest("not a SelfSubjectAccessReview")
	}
	attrs := review.Spec.ResourceAttributes
	review.Status.Allowed = granted(s.rules, Action{
		Verb: attrs.Verb, Group: attrs.Group, Resource: attrs.Resource, Namespace: attrs.Namespace, Name: attrs.Name,
	})
	return review, nil
}

func (s *Server) create(r *http.Request, a Action) (any, error) {
	obj, err := decode(r)
	if err != nil {
		return nil, err
	}
	s.setMetadata(obj)
	if err := s.objects.Create(a.gvr(), obj, a.Namespace); err != nil {
		object, metaErr := meta.Accessor(obj)
		if metaErr != nil {
			return nil, metaErr
		}
		return nil, s.conflictError(a, object.GetName(), err)
	}
	if pod, ok := obj.(*corev1.Pod); ok {
		pod.Status.Phase = corev1.PodPending
		return pod, s.objects.Update(a.gvr(), pod, a.Namespace)
	}
	return obj, nil
}

// conflictError adds the real server's message prefix if the existing object is terminating.
func (s *Server) conflictError(a Action, name string, err error) error {
	found, getErr := s.objects.Get(a.gvr(), a.Namespace, name)
	if getErr != nil || !apierrors.IsAlreadyExists(err) {
		return err
	}
	if object, metaErr := meta.Accessor(found); metaErr == nil && object.GetDeletionTimestamp() != nil {
		status := apierrors.NewAlreadyExists(a.gvr().GroupResource(), name)
		status.ErrStatus.Message = "object is being deleted: " + status.ErrStatus.Message
		return status
	}
	return err
}

// setMetadata fills in the fields that the server assigns.
func (s *Server) setMetadata(obj runtime.Object) {
	object, err := meta.Accessor(obj)
	if err != nil {
		panic(err)
	}
	s.version++
	object.SetUID(types.UID(uuid.NewUUID()))
	object.SetCreationTimestamp(metav1.NewTime(time.Now().Truncate(time.Second)))
	object.SetResourceVersion(strconv.Itoa(s.version))
}

func (s *Server) listPods(r *http.Request, a Action) (any, error) {
	all, err := s.objects.List(a.gvr(), corev1.SchemeGroupVersion.WithKind("Pod"), a.Namespace)
	if err != nil {
		return nil, err
	}
	selector, err := labels.Parse(r.URL.Query().Get("labelSelector"))
	if err != nil {
		return nil, err
	}
	limit, _ := strconv.ParseInt(r.URL.Query().Get("limit"), 10, 64)
	if s.faults.pageSize > 0 {
		limit = min(limit, s.faults.pageSize)
	}
	list := &corev1.PodList{ListMeta: metav1.ListMeta{ResourceVersion: strconv.Itoa(s.version + 1)}}
	after := r.URL.Query().Get("continue")
	pods, ok := all.(*corev1.PodList)
	if !ok {
		return nil, apierrors.NewInternalError(errNotPod)
	}
	for _, pod := range pods.Items {
		if pod.Name <= after || !selector.Matches(labels.Set(pod.Labels)) {
			continue
		}
		if limit > 0 && int64(len(list.Items)) == limit {
			list.Continue = list.Items[len(list.Items)-1].Name
			break
		}
		if current := s.advance(&pod); current != nil {
			list.Items = append(list.Items, *current)
		}
	}
	return list, nil
}

// Calls returns all requests so far in order, such as "get pods".
func (s *Server) Calls() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string(nil), s.calls...)
}

// Break installs f until restore is called.
func (s *Server) Break(f Fault) (restore func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.faults.intercept
	s.faults.intercept = f
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.faults.intercept = before
	}
}

// Put stores an object directly.
func (s *Server) Put(t testing.TB, a Action, obj runtime.Object) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setMetadata(obj)
	require.NoError(t, s.objects.Create(a.gvr(), obj, a.Namespace))
}

// Get returns a stored object.
func Get[T runtime.Object](t testing.TB, s *Server, a Action) T {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	obj, err := s.objects.Get(a.gvr(), a.Namespace, a.Name)
	require.NoError(t, err)
	typed, ok := obj.(T)
	require.True(t, ok)
	return typed
}
