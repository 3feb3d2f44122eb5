package botauth

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const day = 24 * time.Hour

// publication is what a web server has.
type publication struct {
	status int
	header http.Header
	body   string
}

func (p *publication) publish(id *Identity, age, validity time.Duration) {
	created := time.Now().Add(-age)
	p.status = http.StatusOK
	p.header, p.body = id.Directory(created, created.Add(validity))
}

func (p *publication) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	maps.Copy(w.Header(), p.header)
	w.WriteHeader(p.status)
	_, _ = io.WriteString(w, p.body)
}

func TestCheck_FindsEachFaultOfAPublishedDirectory(t *testing.T) {
	const fine = ""
	withKeys := func(id *Identity, keys ...Key) *Identity { return &Identity{Origin: id.Origin, Keys: keys} }
	signOnly := func(p *publication, id *Identity, covered []component, parameters string) {
		p.header = http.Header{"Content-Type": {DirectoryType + "; charset=utf-8"}}
		for i, key := range id.Keys {
			input, signature := key.signature(fmt.Sprint("sig", i), covered, parameters+`;keyid="`+key.ID+`"`)
			p.header.Add("Signature-Input", input)
			p.header.Add("Signature", signature)
		}
	}
	const tag = `;tag="` + directoryTag + `"`
	times := fmt.Sprintf(";created=%d;expires=%d", time.Now().Unix(), time.Now().Add(day).Unix())
	for name, c := range map[string]struct {
		change func(*publication, *Identity)
		want   string
	}{
		"as printed":        {func(*publication, *Identity) {}, fine},
		"22 of 30 days old": {func(p *publication, id *Identity) { p.publish(id, 22*day, 30*day) }, fine},
		"23 of 30 days old": {func(p *publication, id *Identity) { p.publish(id, 23*day, 30*day) }, "^warning .* expires on"},
		"expired":           {func(p *publication, id *Identity) { p.publish(id, 31*day, 30*day) }, "^severe .* expired on"},
		"from the future":   {func(p *publication, id *Identity) { p.publish(id, -day, day) }, "^severe is not valid before"},
		"by another signer": {func(p *publication, id *Identity) {
			signOnly(p, id, []component{{requestedAuthority, id.authority()}}, `;nonce="a,b=\"c"`+times+tag)
		}, fine},
		"not tied to its host": {
			func(p *publication, id *Identity) { signOnly(p, id, nil, times+tag) }, "^severe has no valid signature",
		},
		"with another tag": {func(p *publication, id *Identity) {
			signOnly(p, id, []component{{requestedAuthority, id.authority()}}, times+`;tag="web-bot-auth"`)
		}, "^severe has no valid signature"},
		"without times": {func(p *publication, id *Identity) {
			signOnly(p, id, []component{{requestedAuthority, id.authority()}}, tag)
		}, "^severe .* without created or expires"},
		"for another host": {func(p *publication, id *Identity) {
			p.publish(&Identity{Origin: "https://other.invalid", Keys: id.Keys}, 0, day)
		}, "^severe has no valid signature"},
		"without headers": {func(p *publication, _ *Identity) { p.header.Del("Signature") }, "^severe has no valid sig"},
		"with a newline":  {func(p *publication, _ *Identity) { p.body += "\n" }, "^severe .* its Content-Digest"},
		"as text":         {func(p *publication, _ *Identity) { p.header.Del("Content-Type") }, "^severe .*Content-Type"},
		"a page":          {func(p *publication, _ *Identity) { p.body = "<html>" }, "^severe is not a set of keys"},
		"too large":       {func(p *publication, _ *Identity) { p.body = strings.Repeat(" ", 1<<20) }, "^warning cannot be"},
		"down":            {func(p *publication, _ *Identity) { p.status = http.StatusBadGateway }, "^warning answers 502"},
		"missing":         {func(p *publication, _ *Identity) { p.status = http.StatusNotFound }, "^severe answers 404"},
		"redirected": {func(p *publication, _ *Identity) {
			p.status = http.StatusFound
			p.header.Set("Location", "/elsewhere")
		}, "^severe answers 302, but verifiers follow no redirect"},
		"with the private key": {func(p *publication, _ *Identity) {
			p.body = strings.Replace(p.body, `"use"`, `"d":"sentinel","use"`, 1)
		}, "^severe shows a private key, with which anybody can sign$"},
		"without the key that signs": {
			func(p *publication, id *Identity) { p.publish(withKeys(id, id.Keys[1]), 0, day) }, "^severe lacks the key",
		},
		"without the next key": {
			func(p *publication, id *Identity) { p.publish(withKeys(id, id.Keys[0]), 0, day) }, "^warning lacks the key",
		},
		"expired and without the next key": {
			func(p *publication, id *Identity) { p.publish(withKeys(id, id.Keys[0]), 2*day, day) }, "^severe .* expired",
		},
		"with a former key": {func(_ *publication, id *Identity) { id.Keys = id.Keys[1:] }, "^warning still has the key"},
	} {
		t.Run(name, func(t *testing.T) {
			p := new(publication)
			server := httptest.NewTLSServer(p)
			defer server.Close()
			roots := x509.NewCertPool()
			roots.AddCert(server.Certificate())
			id := newIdentity(t, 2)
			id.Origin = server.URL
			p.publish(id, 0, day)
			c.change(p, id)

			fault := id.Check(t.Context(), roots)
			if c.want == fine {
				require.Nil(t, fault)
				return
			}
			require.NotNil(t, fault)
			severity := map[bool]string{true: "severe ", false: "warning "}[fault.Severe]
			assert.Regexp(t, c.want, severity+fault.Problem)
			assert.NotEmpty(t, fault.Fix)
		})
	}
}

func TestCheck_VerifiesTheServer(t *testing.T) {
	p := new(publication)
	server := httptest.NewTLSServer(p)
	defer server.Close()
	id := newIdentity(t, 1)
	id.Origin = server.URL
	p.publish(id, 0, day)
	fault := id.Check(t.Context(), x509.NewCertPool())
	require.NotNil(t, fault)
	assert.Regexp(t, "^cannot be fetched: .*certificate", fault.Problem)
}

func TestWatch_FollowsTheDirectoryAndTheIdentity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		advance := func(d time.Duration) {
			<-time.After(d)
			synctest.Wait()
		}
		var checks atomic.Int32
		var found atomic.Pointer[Fault]
		var log strings.Builder
		w := NewWatch(slog.New(slog.NewTextHandler(&log, nil)))
		w.check = func(*Identity, context.Context, *x509.CertPool) *Fault {
			checks.Add(1)
			fault := found.Load()
			<-time.After(time.Second)
			return fault
		}
		go w.Run(t.Context())
		advance(time.Hour)
		require.Zero(t, checks.Load(), "no rule signs")

		id := newIdentity(t, 1)
		w.Configure(id, nil)
		advance(time.Second)
		found.Store(&Fault{Problem: "expires"})
		advance(checkInterval)
		require.Nil(t, w.Fault())
		advance(time.Second)
		require.NotNil(t, w.Fault())
		w.Configure(&Identity{Origin: id.Origin, Keys: id.Keys}, nil)
		require.NotNil(t, w.Fault(), "an edit of other settings does not hide it")
		advance(5 * retryInterval)
		assert.Equal(t, 1, strings.Count(log.String(), "\n"))
		found.Store(&Fault{Problem: "has expired", Severe: true})
		advance(5 * retryInterval)
		assert.Equal(t, 1, strings.Count(log.String(), "has expired"), "a warning that turns severe is news")

		found.Store(nil)
		advance(retryInterval + 2*time.Second)
		require.Nil(t, w.Fault())

		found.Store(&Fault{Problem: "lacks the key"})
		w.Configure(id, nil)
		advance(time.Second / 2)
		w.Configure(nil, nil)
		advance(time.Second)
		require.Nil(t, w.Fault(), "the result is for an identity that is gone")
	})
}
