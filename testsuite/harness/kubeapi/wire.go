package kubeapi

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
)

// scheme has only the API groups that the provider uses. That of client-go would link all of them.
var scheme, codecs = newScheme()

func newScheme() (*runtime.Scheme, serializer.CodecFactory) {
	s := runtime.NewScheme()
	groups := runtime.NewSchemeBuilder(corev1.AddToScheme, networkingv1.AddToScheme, authorizationv1.AddToScheme)
	utilruntime.Must(groups.AddToScheme(s))
	return s, serializer.NewCodecFactory(s)
}

// Action identifies the verb and target of a request.
type Action struct{ Verb, Group, Resource, Namespace, Name string }

// actionOf parses a path such as /api/v1/namespaces/egress/pods/name.
func actionOf(r *http.Request) (a Action) {
	parts := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
	if parts[0] == "version" || parts[0] == "readyz" {
		return Action{Verb: "get", Resource: parts[0]}
	}
	rest := parts[2:]
	if parts[0] == "apis" {
		a.Group, rest = parts[1], parts[3:]
	}
	if rest[0] == "namespaces" && len(rest) > 2 {
		a.Namespace, rest = rest[1], rest[2:]
	}
	a.Resource = rest[0]
	if len(rest) > 1 {
		a.Name = rest[1]
	}
	a.Verb = map[string]string{"POST": "create", "PUT": "update", "DELETE": "delete", "GET": "get"}[r.Method]
	if a.Verb == "get" && a.Name == "" {
		a.Verb = "list"
	}
	return a
}

func (a Action) gvr() schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: a.Group, Version: "v1", Resource: a.Resource}
}

func decode(r *http.Request) (runtime.Object, error) {
	raw, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, apierrors.NewBadRequest(err.Error())
	}
	obj, _, err := codecs.UniversalDeserializer().Decode(raw, nil, nil)
	return obj, err
}

func encode(w http.ResponseWriter, response any) {
	w.Header().Set("Content-Type", "application/json")
	obj, ok := response.(runtime.Object)
	if !ok {
		_ = json.NewEncoder(w).Encode(response)
		return
	}
	version := corev1.SchemeGroupVersion
	switch obj.(type) {
	case *networkingv1.NetworkPolicy:
		version = networkingv1.SchemeGroupVersion
	case *authorizationv1.SelfSubjectAccessReview:
		version = authorizationv1.SchemeGroupVersion
	}
	_ = codecs.LegacyCodec(version).Encode(obj, w)
}

func writeError(w http.ResponseWriter, err error) {
	status := apierrors.NewInternalError(err).Status()
	if apiErr, ok := err.(apierrors.APIStatus); ok {
		status = apiErr.Status()
	}
	status.Kind, status.APIVersion = "Status", "v1"
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(int(status.Code))
	_ = json.NewEncoder(w).Encode(status)
}
