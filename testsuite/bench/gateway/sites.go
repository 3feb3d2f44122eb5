package gateway

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
)

// siteProtocolHeader tells the client in which protocol its request reached the site.
const siteProtocolHeader = "Site-Protocol"

// protocol is a version of HTTP. Each has a site that offers no other.
type protocol struct{ name, alpn, site string }

var (
	http1 = protocol{name: "HTTP/1.1", alpn: "http/1.1", site: "http1.site.test"}
	http2 = protocol{name: "HTTP/2.0", alpn: "h2", site: "http2.site.test"}
)

// manySites is the number of further sites of each protocol.
const manySites = 40

// atSite returns p with one of its further sites, each of which is a domain of its own.
func (p protocol) atSite(number int) protocol {
	p.site = strings.Replace(p.site, ".site.", "-"+strconv.Itoa(number)+".", 1)
	return p
}

func allSites() []protocol {
	sites := []protocol{http1, http2}
	for number := range manySites {
		sites = append(sites, http1.atSite(number), http2.atSite(number))
	}
	return sites
}

// writeCA generates an ECDSA CA. Its key is stored beside certificateFile.
func writeCA(certificateFile string) (files keypair.Files, certificatePEM []byte, _ error) {
	files = keypair.Files{Certificate: certificateFile, Key: certificateFile + ".key"}
	certificatePEM, keyPEM, err := ca.Generate(nil, time.Now())
	return files, certificatePEM, errors.Join(err,
		os.WriteFile(files.Certificate, certificatePEM, 0o600), os.WriteFile(files.Key, keyPEM, 0o600))
}

// sitesTLSConfig serves all sites, with a certificate from a new CA in caFile.
func sitesTLSConfig(caFile string) (*tls.Config, error) {
	files, _, err := writeCA(caFile)
	if err != nil {
		return nil, err
	}
	issuer, err := ca.Open(files, slog.Default())
	if err != nil {
		return nil, err
	}
	configs := map[string]*tls.Config{}
	for _, p := range allSites() {
		certificate, err := issuer.Certificate(p.site)
		if err != nil {
			return nil, err
		}
		configs[p.site] = &tls.Config{Certificates: []tls.Certificate{*certificate}, NextProtos: []string{p.alpn}}
	}
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if config, isKnown := configs[hello.ServerName]; isKnown {
			return config, nil
		}
		certificate, err := issuer.Certificate(hello.ServerName) // for NewHosts
		if err != nil {
			return nil, err
		}
		return &tls.Config{Certificates: []tls.Certificate{*certificate}, NextProtos: []string{http1.alpn}}, nil
	}}, nil
}

// serveSites serves an upstream proxy on each address, with the HTTPS sites inside its tunnels.
func serveSites(ctx context.Context, caFile string, addresses []string) error {
	config, err := sitesTLSConfig(caFile)
	if err != nil {
		return err
	}
	server := &http.Server{Handler: http.HandlerFunc(serveSite), ReadHeaderTimeout: connTimeout}
	group, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, func() { _ = server.Close() })
	for _, address := range addresses {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
		if err != nil {
			return err
		}
		group.Go(func() error { return server.Serve(tls.NewListener(tunnelListener{l}, config)) })
	}
	return group.Wait()
}

// tunnelListener returns connections that begin with a CONNECT.
type tunnelListener struct{ net.Listener }

func (l tunnelListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &tunnelConn{Conn: conn}, nil
}

// tunnelConn answers the CONNECT in its first Read. Accept cannot wait for it, because a spare
// connection of the gateway may never send one.
type tunnelConn struct {
	net.Conn
	answered bool
}

func (c *tunnelConn) Read(p []byte) (int, error) {
	if !c.answered {
		c.answered = true
		if _, err := http.ReadRequest(bufio.NewReader(c.Conn)); err != nil {
			return 0, err
		}
		if _, err := io.WriteString(c.Conn, established); err != nil {
			return 0, err
		}
	}
	return c.Conn.Read(p)
}

// servePage responds to /N with N zero bytes.
func servePage(w http.ResponseWriter, r *http.Request) {
	size, err := strconv.Atoi(r.URL.Path[1:])
	w.Header().Set(siteProtocolHeader, r.Proto)
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Length", strconv.Itoa(size))
	for left := size; left > 0 && err == nil; left -= chunkBytes {
		_, err = w.Write(chunk[:min(left, chunkBytes)])
	}
}
