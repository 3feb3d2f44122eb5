//go:build tools

package soak

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testexit"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

var soakPage = strings.Repeat("a page of the soak\n", 200)

// serveSoakPage answers for every site of the soak.
func serveSoakPage(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	switch r.URL.Path {
	case "/robots.txt":
		_, _ = io.WriteString(w, "User-agent: *\nDisallow: /private\n")
	case "/forbidden":
		w.WriteHeader(http.StatusForbidden)
	case "/limited":
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
	case "/unfinished":
		_, _ = io.WriteString(w, soakPage)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	default:
		_, _ = io.WriteString(w, soakPage)
	}
}

// startSoakSite starts one server that stands for any number of sites.
func startSoakSite(t *testing.T) *testsite.Site {
	t.Helper()
	ip := testsite.OwnAddress()
	ca, err := tls.X509KeyPair(testsite.CA(t).PEM, testsite.CA(t).KeyPEM)
	require.NoError(t, err)
	forAddress := testsite.CA(t).Issue(t, ip)
	addressLeaf, err := x509.ParseCertificate(forAddress.Certificate[0])
	require.NoError(t, err)
	issue := func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		template := &x509.Certificate{DNSNames: []string{hello.ServerName}, NotAfter: ca.Leaf.NotAfter}
		der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, addressLeaf.PublicKey, ca.PrivateKey)
		return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: forAddress.PrivateKey}, err
	}
	config := testsite.WithHTTP2(forAddress)
	config.GetCertificate = issue // for a client that sends a name
	config.CurvePreferences = cheapCurves
	answer := func(w http.ResponseWriter, r *http.Request, _ testsite.Visit) { serveSoakPage(w, r) }
	return testsite.Start(t, testsite.Options{Answer: answer, Logs: testsite.LogNothing, IP: ip, TLS: config})
}

// cheapCurves leaves out the post-quantum key exchange, to save CPU time.
var cheapCurves = []tls.CurveID{tls.X25519}

// soakExit is an entry of the list. It takes every name to the soak's site.
type soakExit struct {
	testexit.Stub
	t        *testing.T
	password int
	banned   bool // by the sites that have the page /banning
}

func newSoakExit(t *testing.T, site *testsite.Site) *soakExit {
	t.Helper()
	e := &soakExit{t: t}
	e.Address = fmt.Sprint("127.0.0.1:", fleettest.Port(t))
	e.Resolve = func(target string) string {
		if strings.HasSuffix(target, ":80") {
			return site.Plain.Listener.Addr().String()
		}
		return site.Secure.Listener.Addr().String()
	}
	return e
}

func (e *soakExit) listEntry() string {
	scheme := "http"
	if e.TLS != nil {
		scheme = "https"
	}
	return fmt.Sprintf("%s://soak:password%d@%s\n", scheme, e.password, e.Address)
}

// work makes the exit serve requests.
func (e *soakExit) work() {
	e.Intercept = e.answerPlainHTTP
	require.NoError(e.t, e.Start(e.t.Context()))
}

// hang makes the exit accept connections and answer nothing.
func (e *soakExit) hang() {
	e.Intercept = testexit.Hang
	require.NoError(e.t, e.Start(e.t.Context()))
}

func (e *soakExit) answerPlainHTTP(w http.ResponseWriter, r *http.Request) bool {
	switch {
	case r.Method == http.MethodConnect:
		return false
	case e.banned && r.URL.Path == "/banning":
		w.WriteHeader(http.StatusForbidden)
	default:
		serveSoakPage(w, r)
	}
	return true
}
