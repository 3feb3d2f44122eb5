package sitecert

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

const site = "shop.invalid"

type request = certificates.Request

// hierarchy is a root, two intermediates and a site's certificate, with the server that publishes them.
type hierarchy struct {
	*Verifier
	root, upper, lower, leaf certificates.Node
	files                    map[string][]byte // by path
	fetched                  []string
}

func at(path string) []string { return []string{"ldap://ca/a", "https://ca/b", "http://ca" + path} }

func newHierarchy(t *testing.T) *hierarchy {
	h := &hierarchy{root: certificates.Node{}.Sign(t, request{Name: "root"})}
	h.upper = h.root.Sign(t, request{Name: "upper", IssuerURLs: at("/root")})
	h.lower = h.upper.Sign(t, request{Name: "lower", IssuerURLs: at("/upper")})
	h.leaf = h.lower.Sign(t, request{Name: site, IssuerURLs: at("/lower")})
	h.files = map[string][]byte{"/root": h.root.Raw, "/upper": h.upper.Raw, "/lower": h.lower.Raw}
	h.Verifier = NewVerifier(h.root.Roots())
	return h
}

func (h *hierarchy) fetch(_ context.Context, u *url.URL) (content []byte, location string) {
	h.fetched = append(h.fetched, u.Path)
	if strings.HasPrefix(u.Path, "/endless") {
		return nil, u.Path + "/on"
	}
	return h.files[u.Path], ""
}

// visit verifies as a caller would.
func (h *hierarchy) visit(ctx context.Context, name string, sent ...*x509.Certificate) error {
	if chain, ok := errors.AsType[*IncompleteChain](h.Verify(name, sent)); ok {
		chain.Complete(ctx, time.Minute, h.fetch)
	}
	return h.Verify(name, sent)
}

func TestVerifier_FetchesIntermediatesOnceForAllTheirSites(t *testing.T) {
	h := newHierarchy(t)
	require.NoError(t, h.visit(t.Context(), site, h.leaf.Certificate, h.upper.Certificate, h.lower.Certificate))
	require.Empty(t, h.fetched)
	require.NoError(t, h.visit(t.Context(), site, h.leaf.Certificate))
	other := h.lower.Sign(t, request{Name: "other.invalid", IssuerURLs: at("/lower")})
	require.NoError(t, h.visit(t.Context(), "other.invalid", other.Certificate))
	assert.Equal(t, []string{"/lower", "/upper"}, h.fetched)
}

func TestVerifier_ReplacesAnExpiredIntermediate(t *testing.T) {
	h := newHierarchy(t)
	expired := h.upper.Sign(t, request{Name: "lower", Key: h.lower.Key, Expired: true})
	require.NoError(t, h.visit(t.Context(), site, h.leaf.Certificate, expired.Certificate))
}

func TestVerifier_TrustsNothingThatItFetches(t *testing.T) {
	h := newHierarchy(t)
	h.Verifier = newHierarchy(t).Verifier
	require.ErrorAs(t, h.visit(t.Context(), site, h.leaf.Certificate), new(x509.UnknownAuthorityError))
	assert.Equal(t, []string{"/lower", "/upper", "/root"}, h.fetched)
}

func TestVerifier_FetchesNothingForACertificateThatIsWrongAnyway(t *testing.T) {
	h := newHierarchy(t)
	require.Error(t, h.visit(t.Context(), "other.invalid", h.leaf.Certificate))
	expired := h.lower.Sign(t, request{Name: site, IssuerURLs: at("/lower"), Expired: true})
	require.Error(t, h.visit(t.Context(), site, expired.Certificate))
	assert.Empty(t, h.fetched)
}

func TestVerifier_BoundsItsFetches(t *testing.T) {
	h := newHierarchy(t)
	leaf := h.lower.Sign(t, request{Name: site, IssuerURLs: at("/endless")})
	for range 10 {
		require.Error(t, h.visit(t.Context(), site, leaf.Certificate))
	}
	assert.Len(t, h.fetched, maxFetches*maxFailures)
}

func TestVerifier_IsNotBlockedByAForgeryOrByClientsThatLeave(t *testing.T) {
	h := newHierarchy(t)
	impostor := certificates.Node{}.Sign(t, request{Name: "lower"})
	impostor.SubjectKeyId = h.lower.SubjectKeyId
	forged := impostor.Sign(t, request{Name: site, IssuerURLs: at("/lower")})
	for range maxFailures {
		require.Error(t, h.visit(t.Context(), site, forged.Certificate))

		var chain *IncompleteChain
		require.ErrorAs(t, h.Verify(site, []*x509.Certificate{h.leaf.Certificate}), &chain)
		ctx, leave := context.WithCancel(t.Context())
		chain.Complete(ctx, time.Minute, func(context.Context, *url.URL) ([]byte, string) {
			leave()
			return nil, ""
		})
	}
	require.NoError(t, h.visit(t.Context(), site, h.leaf.Certificate))
	require.Error(t, h.visit(t.Context(), site, forged.Certificate))
}

// testdata/two.p7c.pem is the output of `openssl crl2pkcs7 -nocrl` for two certificates.
func TestParseCertificates_ReadsEachFormat(t *testing.T) {
	armoured, err := os.ReadFile("testdata/two.p7c.pem")
	require.NoError(t, err)
	message, _ := pem.Decode(armoured)
	want := parseCertificates(message.Bytes)
	require.Len(t, want, 2)
	var text []byte
	for _, c := range want {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	windows := append([]byte("\ufeff"), bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))...)
	for _, file := range [][]byte{armoured, text, windows} {
		assert.Equal(t, want, parseCertificates(file))
	}
	assert.Empty(t, parseCertificates([]byte("<html>")))
}
