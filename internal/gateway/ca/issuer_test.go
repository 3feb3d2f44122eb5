package ca

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/hostname"
	"github.com/egressfleet/egressfleet/internal/base/reload"
)

// handshake connects a client that trusts only root to a server that uses f.
func handshake(t *testing.T, f fixture, root *userCA, host string) tls.ConnectionState {
	t.Helper()
	clientEnd, serverEnd := net.Pipe()
	server := tls.Server(serverEnd, &tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return f.Certificate(host) },
	})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer clientEnd.Close()
	wg.Go(func() { _ = server.HandshakeContext(t.Context()) })
	// The pipe has no buffer, so a client that rejects the chain would block on its alert.
	require.NoError(t, root.verify(t, f.issue(t, host), host, time.Now()), host)
	roots := x509.NewCertPool()
	roots.AddCert(root.certificate)
	client := tls.Client(clientEnd, &tls.Config{RootCAs: roots, ServerName: host})
	require.NoError(t, client.HandshakeContext(t.Context()), host)
	return client.ConnectionState()
}

func TestCertificate_IsAcceptedForEveryKindOfCAAndHost(t *testing.T) {
	t.Parallel()
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	_, edKey, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	own, root := generated(t), newUserCA(t, caOptions{key: rsaKey})
	ed, intermediate := newUserCA(t, caOptions{key: edKey}), newUserCA(t, caOptions{parent: root})
	for _, c := range []struct{ signer, root *userCA }{
		{own, own}, {root, root}, {ed, ed}, {newUserCA(t, caOptions{parent: intermediate}), root},
	} {
		f := c.signer.open(t)
		long := strings.Repeat("a", 63) + ".shop.example"
		for _, host := range []string{"shop.example", "_a.shop.example", long, "192.0.2.1", "2001:db8::1"} {
			sent := handshake(t, f, c.root, host).PeerCertificates
			require.True(t, c.root.certificate.Equal(sent[len(sent)-1]), "the root is sent")
			leaf := sent[0]
			require.False(t, leaf.IsCA)
			require.Equal(t, []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, leaf.ExtKeyUsage)
			require.Equal(t, c.signer.certificate.SubjectKeyId, leaf.AuthorityKeyId, "strict verifiers require it")
			require.LessOrEqual(t, len(leaf.Subject.CommonName), 64)
			require.False(t, leaf.NotBefore.Before(c.signer.certificate.NotBefore))
		}
	}
}

func networks(t *testing.T, cidr string) []*net.IPNet {
	t.Helper()
	_, network, err := net.ParseCIDR(cidr)
	require.NoError(t, err)
	return []*net.IPNet{network}
}

func TestCheck_AgreesWithVerifierOnNameConstraints(t *testing.T) {
	t.Parallel()
	const names, addresses = "shop.example a.shop.example myshop.example ", "10.0.0.1 192.0.2.1 2001:db8::1 "
	root := changedCA(t, func(c *x509.Certificate) { c.ExcludedDNSDomains = []string{"a.shop.example"} })
	for permitted, u := range map[string]*userCA{
		"shop.example a.shop.example": generated(t, "shop.example"),
		addresses + "a.shop.example": changedCA(t, func(c *x509.Certificate) {
			c.PermittedDNSDomains = []string{".SHOP.example"}
		}),
		addresses + "shop.example myshop.example": changedCA(t, func(c *x509.Certificate) {
			c.ExcludedDNSDomains = []string{".shop.example"}
		}),
		addresses: changedCA(t, func(c *x509.Certificate) { c.ExcludedDNSDomains = []string{""} }),
		names + "10.0.0.1": changedCA(t, func(c *x509.Certificate) {
			c.PermittedIPRanges = networks(t, "10.0.0.0/8")
		}),
		names + "10.0.0.1 192.0.2.1": changedCA(t, func(c *x509.Certificate) {
			c.ExcludedIPRanges = networks(t, "::/0")
		}),
		addresses + "shop.example": newUserCA(t, caOptions{parent: root, change: func(c *x509.Certificate) {
			c.PermittedDNSDomains = []string{"shop.example"}
		}}),
	} {
		f := u.open(t)
		a := f.current.Current()
		trusted := &userCA{certificate: a.chain[len(a.chain)-1]}
		for host := range strings.FieldsSeq(names + addresses) {
			if slices.Contains(strings.Fields(permitted), host) {
				require.NoError(t, trusted.verify(t, f.issue(t, host), host, time.Now()), permitted)
				continue
			}
			require.ErrorIs(t, f.refusal(t, host), ErrNotPermitted, permitted)
			parsed, err := hostname.Parse(host)
			require.NoError(t, err)
			forced, err := a.sign(parsed, time.Now())
			require.NoError(t, err)
			require.ErrorContains(t, trusted.verify(t, forced.Certificate, host, time.Now()), "constraint", permitted)
		}
	}
}

func TestCheck_RejectsInvalidHost(t *testing.T) {
	t.Parallel()
	f := generated(t).open(t)
	for _, host := range []string{"", "*.shop.example", "shop.example:443"} {
		require.ErrorContains(t, f.refusal(t, host), "the host is invalid")
	}
}

// unusableCAs returns CAs by the error that they cause.
func unusableCAs(t *testing.T) map[string]*userCA {
	t.Helper()
	good, other := generated(t), generated(t)
	under := func(change func(*x509.Certificate)) *userCA {
		return newUserCA(t, caOptions{parent: changedCA(t, change)})
	}
	return map[string]*userCA{
		"is not a CA":                   changedCA(t, func(c *x509.Certificate) { c.IsCA = false }),
		"lacks the key usage":           changedCA(t, func(c *x509.Certificate) { c.KeyUsage = 0 }),
		"may not sign certificates":     changedCA(t, func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageCRLSign }),
		"expired at":                    changedCA(t, func(c *x509.Certificate) { c.NotAfter = time.Unix(1, 0) }),
		"is not valid before":           changedCA(t, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(day) }),
		"expired at 1990":               under(func(c *x509.Certificate) { c.NotAfter = time.Unix(640e6, 0) }),
		"allows 0 CAs below it":         under(func(c *x509.Certificate) { c.MaxPathLenZero = true }),
		"does not match":                {chainPEM: good.chainPEM, keyPEM: other.keyPEM},
		"without a passphrase":          {chainPEM: good.chainPEM, keyPEM: encode("ENCRYPTED PRIVATE KEY", []byte("x"))},
		"is not signed by the next one": {chainPEM: slices.Concat(good.chainPEM, other.chainPEM), keyPEM: good.keyPEM},
		"certificate 2 is cut short":    {chainPEM: slices.Concat(good.chainPEM, other.chainPEM[:99]), keyPEM: good.keyPEM},
		"lacks serverAuth": changedCA(t, func(c *x509.Certificate) {
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
		}),
		"critical extension 1.2.3": changedCA(t, func(c *x509.Certificate) {
			c.ExtraExtensions = []pkix.Extension{{Id: []int{1, 2, 3}, Critical: true}}
		}),
	}
}

func TestOpen_RejectsUnusableCA(t *testing.T) {
	t.Parallel()
	for want, u := range unusableCAs(t) {
		files := u.write(t, tempFiles(t))
		_, err := Open(files, slog.New(slog.DiscardHandler))
		require.ErrorContains(t, err, want)
		require.ErrorContains(t, err, "the.certificate "+files.Certificate)
	}
}

func TestIssuer_ReloadsOnlyUsableCA(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := generated(t).open(t)
		first := f.issue(t, "shop.example")
		for want, u := range unusableCAs(t) {
			u.write(t, f.files)
			advance(time.Second)
			require.Equal(t, first, f.issue(t, "shop.example"), want)
			require.Contains(t, f.log.String(), want)
		}
		next := generated(t, "shop.example")
		next.write(t, f.files)
		advance(time.Second)
		require.NoError(t, next.verify(t, f.issue(t, "shop.example"), "shop.example", time.Now()))
		require.ErrorIs(t, f.refusal(t, "other.example"), ErrNotPermitted)
	})
}

func TestCertificate_IsRenewedBeforeSkewedClientsRejectIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := generated(t)
		f, distinct := u.open(t), map[string]bool{}
		for range 4 * 24 {
			sent := f.issue(t, "shop.example")
			distinct[string(sent[0])] = true
			for _, skew := range []time.Duration{-day, day} {
				require.NoError(t, u.verify(t, sent, "shop.example", time.Now().Add(skew)))
			}
			require.Error(t, u.verify(t, sent, "shop.example", time.Now().Add(3*day)))
			advance(time.Hour)
		}
		require.Len(t, distinct, 4)
	})
}

func TestIssuer_WarnsBeforeExpiryAndRefusesAfterIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		root := changedCA(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(200 * day) })
		f := newUserCA(t, caOptions{parent: root}).open(t)
		warnings := func() int { return strings.Count(f.log.String(), "expires soon") }
		advance(169 * day)
		f.issue(t, "shop.example")
		require.Zero(t, warnings())
		advance(31*day - time.Minute)
		last := f.issue(t, "shop.example")
		require.Equal(t, 1, warnings(), "once for two calls")
		require.Equal(t, root.certificate.NotAfter, parse(t, last[0]).NotAfter)
		require.Contains(t, root.open(t).log.String(), "expires soon", "at startup, without traffic")

		advance(time.Hour)
		require.ErrorContains(t, f.refusal(t, "shop.example"), "expired at 2000-07-19T00:00:00Z; replace the.certificate")
		require.Contains(t, f.log.String(), "has expired")
		generated(t).write(t, f.files)
		advance(time.Second)
		f.issue(t, "shop.example")
	})
}

func TestCertificate_CacheIsBounded(t *testing.T) {
	t.Parallel()
	f := generated(t).open(t)
	for i := range maxLeaves + 1 {
		f.issue(t, fmt.Sprintf("%d.example", i))
	}
	require.Equal(t, maxLeaves, f.current.Current().leaves.Len())
}

// gatedSigner counts signatures, and holds the first until release is closed.
type gatedSigner struct {
	crypto.Signer
	calls            atomic.Int32
	entered, release chan struct{}
}

func (s *gatedSigner) Sign(random io.Reader, digest []byte, options crypto.SignerOpts) ([]byte, error) {
	if s.calls.Add(1) == 1 {
		close(s.entered)
		<-s.release
	}
	return s.Signer.Sign(random, digest, options)
}

func TestCertificate_SignsOncePerHostWithoutBlockingOthers(t *testing.T) {
	t.Parallel()
	u := newUserCA(t, caOptions{})
	f := u.open(t)
	signer := &gatedSigner{Signer: u.key, entered: make(chan struct{}), release: make(chan struct{})}
	f.current.Current().key = signer
	var wg sync.WaitGroup
	for range 20 {
		wg.Go(func() {
			_, err := f.Certificate("slow.example")
			assert.NoError(t, err)
		})
	}
	<-signer.entered
	f.issue(t, "other.example")
	close(signer.release)
	wg.Wait()
	require.EqualValues(t, 2, signer.calls.Load())
}

func TestOpenAtStart_RefusesHostsUntilTheCAIsUsable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := changedCA(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(day) }).open(t)
		memory := reload.Memory{f.State().Name: f.State().Record}
		log := slog.New(slog.DiscardHandler)
		advance(9 * day)
		expired, err := OpenAtStart(f.files, log, nil)
		require.NoError(t, err)
		require.ErrorContains(t, expired.Check("shop.example"), "expired at")

		require.NoError(t, os.Remove(f.files.Key))
		_, err = OpenAtStart(f.files, log, nil)
		require.ErrorIs(t, err, os.ErrNotExist)
		lost, err := OpenAtStart(f.files, log, memory)
		require.NoError(t, err)
		require.ErrorContains(t, lost.Check("shop.example"), "cannot load its CA")
		_, _, isLoaded := lost.Validity()
		require.False(t, isLoaded)

		for _, edit := range []*userCA{generated(t), unusableCAs(t)["expired at"]} {
			edit.write(t, f.files)
			advance(time.Second)
			require.NoError(t, expired.Check("shop.example"))
			require.NoError(t, lost.Check("shop.example"))
		}
	})
}
