package gateway

import (
	"context"
	"crypto/tls"
	"io"
	"math"
	"net/http"
	"net/url"
	"os"
	"sync"
	"sync/atomic"

	"github.com/elazarl/goproxy"

	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// GoproxyCommand is the subcommand that runs GoproxyMain.
const GoproxyCommand = "serve-goproxy"

func goproxyIntercepting() subject {
	return subject{name: "goproxy", stub: httpsSites, start: func(ctx context.Context, b *testbed) error {
		files, err := b.createCA()
		if err != nil {
			return err
		}
		self, err := os.Executable()
		if err != nil {
			return err
		}
		port, err := ports.Take()
		if err != nil {
			return err
		}
		b.address = loopback(port)
		p := program.New(b.dir, "goproxy", self, GoproxyCommand,
			b.address, files.Certificate, files.Key, loopback(b.upstreams[0]), loopback(b.upstreams[1]))
		p.Env = []string{"SSL_CERT_FILE=" + b.certificateFile()}
		if err := b.serve(ctx, p, b.address); err != nil {
			return err
		}
		b.pid = p.PID()
		return nil
	}}
}

// GoproxyMain intercepts every tunnel with elazarl/goproxy, and rotates the requests over upstream
// proxies. The arguments are its address, the CA's certificate and key files, and the upstreams.
func GoproxyMain(ctx context.Context, args []string, _ io.Writer) error {
	authority, err := tls.LoadX509KeyPair(args[1], args[2])
	if err != nil {
		return err
	}
	// Each upstream needs its own transport, because a transport pools HTTP/2 connections by site alone.
	// Unlike goproxy's default, these verify the site, and keep every idle connection.
	var transports []*http.Transport
	for _, upstream := range args[3:] {
		address := &url.URL{Scheme: "http", Host: upstream, User: url.UserPassword("user", "password")}
		transports = append(transports, &http.Transport{
			Proxy: http.ProxyURL(address), MaxIdleConnsPerHost: math.MaxInt, DisableCompression: true,
		})
	}
	var requests atomic.Int64
	rotate := goproxy.RoundTripperFunc(func(req *http.Request, _ *goproxy.ProxyCtx) (*http.Response, error) {
		return transports[int(requests.Add(1))%len(transports)].RoundTrip(req)
	})
	intercept := &goproxy.ConnectAction{Action: goproxy.ConnectMitm, TLSConfig: goproxy.TLSConfigFromCA(&authority)}
	proxy := goproxy.NewProxyHttpServer()
	proxy.AllowHTTP2, proxy.KeepAcceptEncoding, proxy.CertStore = true, true, new(certificateCache)
	proxy.OnRequest().HandleConnectFunc(func(host string, c *goproxy.ProxyCtx) (*goproxy.ConnectAction, string) {
		c.RoundTripper = rotate
		return intercept, host
	})
	server := &http.Server{Addr: args[0], Handler: proxy, ReadHeaderTimeout: connTimeout}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	return server.ListenAndServe()
}

// certificateCache implements goproxy.CertStorage.
type certificateCache struct{ byHost sync.Map }

func (c *certificateCache) Fetch(host string, generate func() (*tls.Certificate, error)) (*tls.Certificate, error) {
	cached, _ := c.byHost.Load(host)
	if certificate, ok := cached.(*tls.Certificate); ok {
		return certificate, nil
	}
	certificate, err := generate()
	if err == nil {
		c.byHost.Store(host, certificate)
	}
	return certificate, err
}
