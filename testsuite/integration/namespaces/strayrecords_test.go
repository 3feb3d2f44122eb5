//go:build tools && linux

package namespaces

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"
	"sigs.k8s.io/yaml"

	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// The addresses of the sites. All are the exit's own, in a namespace without a route to the outside.
const (
	publicIPv4 = "198.18.0.1" // which a local proxy allows for a name, as a VPN's stand-in
	downIPv4   = "198.18.0.2" // public too, but without a site
	publicIPv6 = "2400::1"
	// privateIPv6 is that of a cloud's metadata service.
	privateIPv6 = "fd00:ec2::254"
)

// records has the addresses of each name. The private one comes first, where an exit would try it first.
var records = map[string][]string{
	"private.example":      {privateIPv6, publicIPv4},
	"loopback.example":     {"::1", publicIPv4},
	"unspecified.example":  {"::", publicIPv4},
	"link-local.example":   {"fe80::1", publicIPv4},
	"three.example":        {privateIPv6, publicIPv6, publicIPv4},
	"only-ipv6.example":    {publicIPv6},
	"only-private.example": {privateIPv6},
	"down.example":         {privateIPv6, "::1", "::", downIPv4},
	"two-ipv6.example":     {privateIPv6, publicIPv6},
	"two-ipv4.example":     {intranetIP, publicIPv4},
}

// strayLab is a server on which each address of records, other than downIPv4, has a site.
type strayLab struct {
	*ownServer
	privateConnections atomic.Int32
}

func newStrayLab(t *testing.T) *strayLab {
	t.Helper()
	l := &strayLab{ownServer: &ownServer{network: newNetwork(t), env: fleettest.New(t)}}
	l.serveRecords()
	for _, address := range []string{publicIPv4, downIPv4, publicIPv6, privateIPv6, intranetIP} {
		ip(t, "-n", string(l.proxies), "address", "add", address, "dev", "lo")
	}
	for _, address := range []string{publicIPv4, publicIPv6} {
		l.newSite(l.proxies, net.JoinHostPort(address, "80")).Start()
	}
	for _, address := range []string{privateIPv6, "::1", intranetIP} {
		l.countConnections(l.newSite(l.proxies, net.JoinHostPort(address, "80")))
	}
	return l
}

func (l *strayLab) countConnections(site *httptest.Server) {
	site.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			l.privateConnections.Add(1)
		}
	}
	site.Start()
}

// requireServedOnlyAtPublicAddresses asks for every name, with and without a tunnel. curlFlags name the exit.
func (l *strayLab) requireServedOnlyAtPublicAddresses(curlFlags string) {
	l.t.Helper()
	for _, flags := range []string{curlFlags, curlFlags + " --proxytunnel"} {
		get := func(host string) string {
			return l.run(l.proxies, "curl -s "+flags+" 'http://"+host+"/' || true")
		}
		for _, name := range []string{"private", "loopback", "unspecified", "link-local", "three", "only-ipv6"} {
			require.Contains(l.t, get(name+".example"), "hello", "%s, with %s", name, flags)
		}
		for _, host := range []string{"only-private.example", "down.example", "[" + privateIPv6 + "]", "[::]"} {
			require.NotContains(l.t, get(host), "hello", "%s, with %s", host, flags)
		}
		// An exit may serve these at their public address, or refuse them.
		get("two-ipv6.example")
		get("two-ipv4.example")
	}
	require.Zero(l.t, l.privateConnections.Load())
}

// serveRecords runs a name server on the exit's loopback. Squid takes only one address of a name from /etc/hosts.
func (l *strayLab) serveRecords() {
	l.t.Helper()
	var conn net.PacketConn
	require.NoError(l.t, l.proxies.inside(func() (err error) {
		conn, err = new(net.ListenConfig).ListenPacket(l.t.Context(), "udp", "127.0.0.1:53")
		return err
	}))
	l.t.Cleanup(func() { _ = conn.Close() })
	go func() {
		query := make([]byte, 1500)
		for {
			n, client, err := conn.ReadFrom(query)
			if err != nil {
				return
			}
			_, _ = conn.WriteTo(answerFromRecords(query[:n]), client)
		}
	}()
}

func answerFromRecords(query []byte) []byte {
	var m dnsmessage.Message
	if err := m.Unpack(query); err != nil || len(m.Questions) != 1 {
		return nil
	}
	m.Response = true
	m.RecursionAvailable = true
	m.Additionals = nil

	question := m.Questions[0]
	header := dnsmessage.ResourceHeader{Name: question.Name, Class: question.Class, TTL: 60}
	for _, text := range records[strings.TrimSuffix(question.Name.String(), ".")] {
		address := netip.MustParseAddr(text)
		switch {
		case address.Is4() && question.Type == dnsmessage.TypeA:
			m.Answers = append(m.Answers, dnsmessage.Resource{Header: header, Body: &dnsmessage.AResource{A: address.As4()}})
		case address.Is6() && question.Type == dnsmessage.TypeAAAA:
			body := &dnsmessage.AAAAResource{AAAA: address.As16()}
			m.Answers = append(m.Answers, dnsmessage.Resource{Header: header, Body: body})
		}
	}
	answer, _ := m.Pack()
	return answer
}

// withPublicIPv4 takes publicIPv4 and downIPv4 out of the ranges that a Squid denies.
func withPublicIPv4(text string) string {
	return strings.ReplaceAll(text, "198.18.0.0/15", "198.19.0.0/16")
}

func TestStrayRecords_AreSkippedByTheSquidOfTheCloudInit(t *testing.T) {
	t.Parallel()
	l := newStrayLab(t)
	var cloudInit struct {
		Files []struct{ Path, Content string } `json:"write_files"`
	}
	require.NoError(t, yaml.Unmarshal([]byte(samples.CloudInit("user:password")), &cloudInit))
	for _, file := range cloudInit.Files {
		if file.Path == "/etc/squid/squid.conf" {
			l.env.Write("squid.conf", withPublicIPv4(file.Content))
		}
	}
	l.setUpServer(`cp squid.conf /etc/squid/squid.conf
		echo "user:$(openssl passwd -6 password)" >/etc/squid/passwords
		systemctl restart squid
	`, "3128")
	l.requireServedOnlyAtPublicAddresses("-x http://user:password@" + proxyIP + ":3128")
}

func TestStrayRecords_AreSkippedByTheSquidOfTheGuide(t *testing.T) {
	t.Parallel()
	l := newStrayLab(t)
	script := withPublicIPv4(l.block("/etc/squid/squid.conf"))
	script = strings.ReplaceAll(script, "src "+clientIP, "src "+proxyIP)
	l.setUpServer(script+`printf %s "$PASSWORD" > password`+"\n", "3128")
	l.requireServedOnlyAtPublicAddresses("-x http://gateway:" + l.env.Read("password") + "@" + proxyIP + ":3128")
}

func TestStrayRecords_AreSkippedByALocalProxy(t *testing.T) {
	t.Parallel()
	l := newStrayLab(t)
	self, err := os.Executable()
	require.NoError(t, err)
	l.env.Setenv(envLocalExit, "0.0.0.0:3128")
	l.setUpServer("'"+self+"' &\n", "3128")
	l.requireServedOnlyAtPublicAddresses("-x 127.0.0.1:3128 --proxy-header '" + target.FilterHeader + ": public'")
}
