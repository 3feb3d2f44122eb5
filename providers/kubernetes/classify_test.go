package kubernetes_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
)

// urlError wraps err as net/http does.
func urlError(err error) error {
	return fmt.Errorf("a call: %w", &url.Error{Op: "Get", URL: "https://api.example", Err: err})
}

func TestClassify_TransportErrors(t *testing.T) {
	t.Parallel()
	verification := func(err error) error { return urlError(&tls.CertificateVerificationError{Err: err}) }
	for name, c := range map[string]struct {
		err  error
		want providers.Class
		hint string
	}{
		"unknown error":     {errors.New("unknown"), providers.ErrTransient, ""},
		"deadline exceeded": {urlError(context.DeadlineExceeded), providers.ErrTransient, ""},
		"cancelled":         {urlError(context.Canceled), providers.ErrTransient, ""},
		"connection closed": {urlError(io.ErrUnexpectedEOF), providers.ErrTransient, ""},
		"DNS failure": {
			urlError(&net.DNSError{Err: "no such host", IsNotFound: true}), providers.ErrTransient, "",
		},
		"unknown authority": {
			verification(x509.UnknownAuthorityError{}), providers.ErrPermanent, "authority",
		},
		"host name mismatch": {
			verification(x509.HostnameError{Certificate: &x509.Certificate{}, Host: "a"}), providers.ErrPermanent, "name",
		},
		"an expired certificate": {
			verification(x509.CertificateInvalidError{Reason: x509.Expired}), providers.ErrPermanent, "renew",
		},
		"wrong key usage": {
			verification(x509.CertificateInvalidError{Reason: x509.IncompatibleUsage}), providers.ErrPermanent, "cannot be used",
		},
		"rejected client certificate": {urlError(tls.AlertError(45)), providers.ErrPermanent, "client certificate"},
		"no client certificate":       {urlError(tls.AlertError(116)), providers.ErrPermanent, "client certificate"},
		"other TLS alert":             {urlError(tls.AlertError(80)), providers.ErrTransient, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, kubernetes.Classify(c.err, providers.OpGet, "x"))
			if c.hint == "" {
				require.Empty(t, kubernetes.Hint(c.err))
			}
			require.Contains(t, kubernetes.Hint(c.err), c.hint)
		})
	}
}
