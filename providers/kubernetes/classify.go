package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// throttledError is a call that timed out while the API server was returning 429.
type throttledError struct {
	retryAfter time.Duration // 0 if the header was absent
	err        error
}

func (t *throttledError) Error() string {
	return fmt.Sprintf("throttled by the API server (429, retry after %s): %v", t.retryAfter, t.err)
}
func (t *throttledError) Unwrap() error { return t.err }

// withRetryAfter adds the API server's delay to a 429, or a second if it gave none.
func withRetryAfter(err error) error {
	if throttled, ok := errors.AsType[*throttledError](err); ok {
		return providers.WithRetryAfter(err, max(throttled.retryAfter, time.Second))
	}
	if apierrors.IsTooManyRequests(err) {
		seconds, _ := apierrors.SuggestsClientDelay(err)
		return providers.WithRetryAfter(err, time.Duration(max(seconds, 1))*time.Second)
	}
	return err
}

// classify returns the class of err; unknown errors are Transient. NotFound requires a Get and a
// Status that names the Pod, because a 404 can also come from a gateway or refer to the
// namespace. Contract §5.
func classify(err error, op, name string) providers.Class {
	if class, ok := providerkit.ExplicitClass(err); ok {
		return class
	}
	if _, ok := errors.AsType[*throttledError](err); ok {
		return providers.ErrQuotaExceeded
	}
	if status, ok := errors.AsType[*apierrors.StatusError](err); ok {
		return classifyStatus(status.Status(), op, name)
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return providers.ErrTransient
	}
	if certificateHint(err) != "" {
		return providers.ErrPermanent
	}
	return providers.ErrTransient
}

func classifyStatus(s metav1.Status, op, name string) providers.Class {
	if s.Code == http.StatusTooManyRequests {
		return providers.ErrQuotaExceeded
	}
	if fromGateway(s) {
		return classifyGateway(s)
	}
	switch s.Code {
	case http.StatusNotFound:
		return classify404(s, op, name)
	case http.StatusForbidden:
		return classifyForbidden(s)
	case http.StatusUnauthorized, http.StatusBadRequest, http.StatusUnprocessableEntity,
		http.StatusRequestEntityTooLarge, http.StatusMethodNotAllowed, http.StatusNotAcceptable,
		http.StatusUnsupportedMediaType:
		return providers.ErrPermanent
	default:
		return providers.ErrTransient
	}
}

// classifyGateway classifies a response that is not a Kubernetes Status. Denied access needs an
// administrator; anything else may mean that the API server is down.
func classifyGateway(s metav1.Status) providers.Class {
	if s.Code == http.StatusForbidden || s.Code == http.StatusUnauthorized {
		return providers.ErrPermanent
	}
	return providers.ErrTransient
}

func classify404(s metav1.Status, op, name string) providers.Class {
	if op == providers.OpGet && isNotFoundStatus(s, "pods", name) {
		return providers.ErrNotFound
	}
	return providers.ErrPermanent
}

// classifyForbidden distinguishes quota errors from missing permissions, which differ only in
// the message. "failed quota" (a Pod without limits) is permanent; "status unknown" means that
// usage is still being calculated.
func classifyForbidden(s metav1.Status) providers.Class {
	switch {
	case s.Reason != metav1.StatusReasonForbidden, hasCause(s, corev1.NamespaceTerminatingCause):
		return providers.ErrPermanent
	case strings.Contains(s.Message, " is forbidden: exceeded quota: "):
		return providers.ErrQuotaExceeded
	case strings.Contains(s.Message, " is forbidden: status unknown for quota: "):
		return providers.ErrTransient
	default:
		return providers.ErrPermanent
	}
}

// isNotFoundStatus reports whether the API server itself reported this object missing.
func isNotFoundStatus(s metav1.Status, resource, name string) bool {
	return !fromGateway(s) && s.Reason == metav1.StatusReasonNotFound && s.Details != nil &&
		s.Details.Kind == resource && s.Details.Name == name
}

func isNotFound(err error, resource, name string) bool {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	return ok && isNotFoundStatus(status.Status(), resource, name)
}

// fromGateway reports whether client-go synthesised s from a response that was not a Status.
func fromGateway(s metav1.Status) bool {
	return hasCause(s, metav1.CauseTypeUnexpectedServerResponse)
}

func hasCause(s metav1.Status, cause metav1.CauseType) bool {
	if s.Details == nil {
		return false
	}
	for _, c := range s.Details.Causes {
		if c.Type == cause {
			return true
		}
	}
	return false
}

// TLS alerts that reject a client certificate (RFC 8446, section 6).
const (
	firstCertificateAlert = 42
	lastCertificateAlert  = 46
	unknownAuthority      = 48
	accessDenied          = 49
	certificateRequired   = 116
)

// certificateHint explains a certificate error. It returns "" for other errors.
func certificateHint(err error) string {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return "the API server's certificate authority is not in the kubeconfig or ca.crt"
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		return "the API server's certificate does not match the configured host name"
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		if e.Reason == x509.Expired {
			return "the API server's certificate is expired or not yet valid: renew it, or correct this machine's clock"
		}
		return "the API server's certificate cannot be used"
	}
	if alert, ok := errors.AsType[tls.AlertError](err); ok && rejectsClientCert(alert) {
		return "the API server rejected the client certificate: it may have expired or belong to another cluster"
	}
	return ""
}

func rejectsClientCert(a tls.AlertError) bool {
	aboutCertificate := a >= firstCertificateAlert && a <= lastCertificateAlert
	return aboutCertificate || a == unknownAuthority || a == accessDenied || a == certificateRequired
}
