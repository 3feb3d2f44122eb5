package kubernetes

import (
	"context"
	"errors"
	"net/http"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/rest"
)

// restAPI implements api with client-go's REST client.
type restAPI struct {
	parameters                      runtime.ParameterCodec
	core, networking, authorization rest.Interface
}

// newRESTAPI registers only the API groups that the provider uses.
func newRESTAPI(cfg *rest.Config, client *http.Client) (*restAPI, error) {
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, schema.GroupVersion{Version: "v1"}) // to decode Status errors
	err := errors.Join(corev1.AddToScheme(scheme), networkingv1.AddToScheme(scheme), authorizationv1.AddToScheme(scheme))
	if err != nil {
		return nil, err
	}
	groupCfg := *cfg
	groupCfg.NegotiatedSerializer = rest.CodecFactoryForGeneratedClient(scheme, serializer.NewCodecFactory(scheme)).
		WithoutConversion()
	r := &restAPI{parameters: runtime.NewParameterCodec(scheme)}
	for _, group := range []struct {
		client  *rest.Interface
		path    string
		version schema.GroupVersion
	}{
		{&r.core, "/api", corev1.SchemeGroupVersion},
		{&r.networking, "/apis", networkingv1.SchemeGroupVersion},
		{&r.authorization, "/apis", authorizationv1.SchemeGroupVersion},
	} {
		groupCfg.APIPath = group.path
		groupCfg.GroupVersion = &group.version
		if *group.client, err = rest.RESTClientForConfigAndClient(&groupCfg, client); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (r *restAPI) Pods(namespace string) podClient {
	return podResource{resourceClient[corev1.Pod, *corev1.Pod]{r.core, r.parameters, namespace, "pods"}}
}

func (r *restAPI) ConfigMaps(namespace string) configMapClient {
	return resourceClient[corev1.ConfigMap, *corev1.ConfigMap]{r.core, r.parameters, namespace, "configmaps"}
}

func (r *restAPI) Nodes() nodeClient {
	return resourceClient[corev1.Node, *corev1.Node]{r.core, r.parameters, "", "nodes"}
}

func (r *restAPI) NetworkPolicies(namespace string) policyClient {
	return resourceClient[networkingv1.NetworkPolicy, *networkingv1.NetworkPolicy]{
		r.networking, r.parameters, namespace, "networkpolicies",
	}
}

func (r *restAPI) SelfSubjectAccessReviews() reviewClient {
	return resourceClient[authorizationv1.SelfSubjectAccessReview, *authorizationv1.SelfSubjectAccessReview]{
		r.authorization, r.parameters, "", "selfsubjectaccessreviews",
	}
}

func (r *restAPI) Raw(ctx context.Context, path string) ([]byte, error) {
	result := r.core.Get().AbsPath(path).Do(ctx)
	if err := result.Error(); err != nil { // Raw alone would not decode the Status
		return nil, err
	}
	return result.Raw()
}

// object is a pointer to a Kubernetes API type.
type object[T any] interface {
	*T
	runtime.Object
	metav1.Object
}

// resourceClient accesses one resource. namespace is empty if it is cluster-scoped.
type resourceClient[T any, O object[T]] struct {
	rest            rest.Interface
	parameters      runtime.ParameterCodec
	namespace, name string
}

func (c resourceClient[T, O]) scoped(request *rest.Request) *rest.Request {
	return request.NamespaceIfScoped(c.namespace, c.namespace != "").Resource(c.name)
}

func (c resourceClient[T, O]) Get(ctx context.Context, name string, options metav1.GetOptions) (*T, error) {
	found := O(new(T))
	err := c.scoped(c.rest.Get()).Name(name).VersionedParams(&options, c.parameters).Do(ctx).Into(found)
	return found, err
}

func (c resourceClient[T, O]) Create(ctx context.Context, obj *T, options metav1.CreateOptions) (*T, error) {
	created := O(new(T))
	err := c.scoped(c.rest.Post()).VersionedParams(&options, c.parameters).Body(O(obj)).Do(ctx).Into(created)
	return created, err
}

func (c resourceClient[T, O]) Update(ctx context.Context, obj *T, options metav1.UpdateOptions) (*T, error) {
	updated := O(new(T))
	err := c.scoped(c.rest.Put()).Name(O(obj).GetName()).VersionedParams(&options, c.parameters).
		Body(O(obj)).Do(ctx).Into(updated)
	return updated, err
}

func (c resourceClient[T, O]) Delete(ctx context.Context, name string, options metav1.DeleteOptions) error {
	return c.scoped(c.rest.Delete()).Name(name).Body(&options).Do(ctx).Error()
}

type podResource struct {
	resourceClient[corev1.Pod, *corev1.Pod]
}

// List returns one page of Pods.
func (p podResource) List(ctx context.Context, options metav1.ListOptions) (*corev1.PodList, error) {
	page := new(corev1.PodList)
	err := p.scoped(p.rest.Get()).VersionedParams(&options, p.parameters).Do(ctx).Into(page)
	return page, err
}
