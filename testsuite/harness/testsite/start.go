package testsite

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

// Start serves a site until the test ends.
func Start(t testing.TB, o Options) *Site {
	t.Helper()
	s, err := Serve(o)
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

// Hello starts a site that answers "hello ADDRESS:PORT", with the address of the client.
func Hello(t testing.TB) *Site {
	t.Helper()
	return Start(t, Options{Answer: func(w http.ResponseWriter, _ *http.Request, v Visit) {
		_, _ = fmt.Fprint(w, "hello ", v.From)
	}})
}

// StartOwn starts a serial site on an OwnAddress, with a certificate from CA. It fails the test if it sees a login.
func StartOwn(t testing.TB, answer Answer) *Site {
	t.Helper()
	ip := OwnAddress()
	checked := func(w http.ResponseWriter, r *http.Request, v Visit) {
		assert.Empty(t, r.Header.Get("Proxy-Authorization")+r.Header.Get("Authorization"))
		answer(w, r, v)
	}
	return Start(t, Options{Answer: checked, Serial: true, IP: ip, TLS: WithHTTP2(CA(t).Issue(t, ip))})
}

var addressCount atomic.Int32

// OwnAddress returns a new loopback address. A site there shares no ban, pause or limit with another.
func OwnAddress() string {
	n := addressCount.Add(1)
	return fmt.Sprintf("127.0.%d.%d", n/200, 2+n%200)
}

var generateCA = sync.OnceValues(func() (certificates.Certificate, error) {
	return certificates.Generate(time.Now().Add(24 * time.Hour))
})

// CA signs the sites' certificates. It is the same for all tests of a process.
func CA(t testing.TB) certificates.Certificate {
	t.Helper()
	ca, err := generateCA()
	require.NoError(t, err)
	return ca
}

// IssuePEM returns a certificate from CA and its key as one file, for nginx, Squid or Node.
func IssuePEM(t testing.TB, ip string) string {
	t.Helper()
	issued := CA(t).Issue(t, ip)
	key, err := x509.MarshalPKCS8PrivateKey(issued.PrivateKey)
	require.NoError(t, err)
	certificatePEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issued.Certificate[0]})
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	return string(certificatePEM) + string(keyPEM)
}
