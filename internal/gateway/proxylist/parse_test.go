package proxylist

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	ip   = "192.0.2.1:8080"
	ipv6 = "[2001:db8::1]:8080"
	name = "gw.example.net:8080"
)

var annPlum = identity{"http", ip, "ann", "plum"}

var validLines = map[string]identity{
	"192.0.2.1:8080":                  {"http", ip, "", ""},
	"192.0.2.1:8080:ann:plum":         annPlum,
	"ann:plum@192.0.2.1:8080":         annPlum,
	"ann:plum@192.0.2.1:8080;":        annPlum,
	"http://ann:plum@192.0.2.1:8080":  annPlum,
	"HTTP://ann:plum@192.0.2.1:8080/": annPlum,
	"http://192.0.2.1:8080:ann:plum":  annPlum,
	"ann:plum:192.0.2.1:8080":         annPlum,
	"192.0.2.1:8080##ann:plum":        annPlum,
	"192.0.2.1,8080,ann,plum":         annPlum,
	"192.0.2.1:8080@ann:plum":         annPlum,

	"\ufeff# vendor\r\n\r\n 192.0.2.1:8080:ann:plum\t\r\n": annPlum,

	"socks5://ann:plum@" + name:                 {"socks5", name, "ann", "plum"},
	"socks5h://ann:plum@" + name:                {"socks5", name, "ann", "plum"},
	"https://ann:plum@" + name:                  {"https", name, "ann", "plum"},
	"customer-ann-cc-DE-sessid-k7:plum@" + name: {"http", name, "customer-ann-cc-DE-sessid-k7", "plum"},
	"http://groups-A,session-k7:plum@" + name:   {"http", name, "groups-A,session-k7", "plum"},
	"http://ann.lee:4321@" + name:               {"http", name, "ann.lee", "4321"},
	"http://key:@" + name:                       {"http", name, "key", ""},
	"http://key@" + name:                        {"http", name, "key", ""},
	"socks5://ann@example.org:plum@" + ip:       {"socks5", ip, "ann@example.org", "plum"},
	"http://ann:pl%40u+m@" + ip:                 {"http", ip, "ann", "pl@u+m"},
	"ann:pl%40um@" + ip:                         {"http", ip, "ann", "pl%40um"},
	"http://" + ip + ":ann:pl%40um":             {"http", ip, "ann", "pl%40um"},
	ip + ":ann:pl:um":                           {"http", ip, "ann", "pl:um"},
	ip + ":ann:p%40l@u#m":                       {"http", ip, "ann", "p%40l@u#m"},
	ip + ":ann:plum;":                           {"http", ip, "ann", "plum;"},
	ip + ":ann:4321":                            {"http", ip, "ann", "4321"},
	ip + ":1234:4321":                           {"http", ip, "1234", "4321"},
	ipv6:                                        {"http", ipv6, "", ""},
	"ann:plum:" + ipv6:                          {"http", ipv6, "ann", "plum"},
	"localhost:3128":                            {"http", "localhost:3128", "", ""},
	"http://squid:3128":                         {"http", "squid:3128", "", ""},
	"ann:plum@squid:3128":                       {"http", "squid:3128", "ann", "plum"},
}

func parseText(t *testing.T, opts Options, text string) (*list, error) {
	t.Helper()
	p, err := newParser(opts)
	require.NoError(t, err)
	return p.parse([]byte(text))
}

func parseOne(t *testing.T, opts Options, text string) identity {
	t.Helper()
	l, err := parseText(t, opts, text)
	require.NoError(t, err, text)
	require.Len(t, l.entries, 1)
	require.Zero(t, l.skipped)
	return l.entries[0].identity()
}

func TestParse_DetectsLayout(t *testing.T) {
	for line, want := range validLines {
		assert.Equal(t, want, parseOne(t, Options{}, line), line)
	}
}

func TestParse_ExplainsBadLineWithoutQuotingIt(t *testing.T) {
	for line, want := range map[string]string{
		"customer-ann-sessid-k7:plum": "no address",
		"ann:4321":                    "no dot",
		"http://ann:plum%zz@" + ip:    "%25",
		name + ":ann.lee:4321":        "ambiguous; set gateway.upstreamsFormat",
		"ann.lee:4321@" + name:        "ambiguous; set gateway.upstreamsFormat",
		"http://" + ip + "@ann:4321":  "ambiguous",
		"2001:db8::1:8080":            "brackets",
		"http://2001:db8::a:8080":     "brackets",
		ip + ":ann":                   "ambiguous",
		"192.0.2.1":                   "with a port",
		"192.0.2.1:0":                 "1 to 65535",
		"192.0.2.1:70000":             "1 to 65535",
		"192.0.2:8080":                "IPv4",
		"socks4://" + ip:              "scheme is not supported",
		ip + ":ann:plum # Paris":      "space",
		"http://ann:plum%0a@" + ip:    "control character",
		"http://ann%3a:plum@" + ip:    "colon",

		"socks5://" + ip + ":ann:" + strings.Repeat("plum", 64): "255 bytes",
		ip + ":ann:" + strings.Repeat("plum", 1024):             "4096 bytes",
	} {
		_, err := parseText(t, Options{}, "# vendor\n"+line)
		require.ErrorContains(t, err, "line 2: ", line)
		assert.ErrorContains(t, err, want, line)
		assert.NotRegexp(t, `\bann|plum|4321|zz|192`, err.Error())
	}
}

func TestParse_FormatResolvesAmbiguity(t *testing.T) {
	fill := strings.NewReplacer("host", "gw.example.net", "port", "8080", "user", "ann.lee", "password", "4321")
	for _, l := range allLayouts[1:] {
		opts := Options{Scheme: "socks5", Format: l.name}
		assert.Equal(t, identity{"socks5", name, "ann.lee", "4321"}, parseOne(t, opts, fill.Replace(l.name)))
		assert.Equal(t, identity{"socks5", ip, "", ""}, parseOne(t, opts, ip))
		assert.Equal(t, annPlum, parseOne(t, opts, "http://ann:plum@"+ip))
	}
	const line = "http://a.test:1@b:2"
	assert.Equal(t, "a.test:1", parseOne(t, Options{Format: "host:port@user:password"}, line).addr)
	assert.Equal(t, "b:2", parseOne(t, Options{Format: "user:password@host:port"}, line).addr)
}

func TestParse_ReadsCSVByColumnName(t *testing.T) {
	l, err := parseText(t, Options{}, `ip,port,user,pass,country,city,asn
192.0.2.1,8080,ann,"open,DE,,
192.0.2.1,8080
2001:db8::1,8080,ann,"pl,um",US,New York,`)
	require.NoError(t, err)
	require.Equal(t, 2, l.skipped)
	require.Equal(t, []Entry{{
		Scheme: "http", Addr: ipv6, User: "ann", Password: "pl,um", Region: "US",
		Labels: newLabels([]string{"country", "city", "asn"}, []string{"US", "New York", ""}),
	}}, l.entries)
	require.Equal(t, identity{"socks5", ip, "ann", "plum"},
		parseOne(t, Options{}, "Password, User Name, Protocol, Port, Host\nplum, ann, SOCKS5, 8080, 192.0.2.1"))
}

func TestEntry_PrintsOnlyItsID(t *testing.T) {
	require.Equal(t, "[static-1]", fmt.Sprintf("%+v", []Entry{{ID: "static-1", Password: "plum"}}))
}

func FuzzParse(f *testing.F) {
	for line := range validLines {
		f.Add(line)
	}
	f.Add("ip,port,user,pass,city\n192.0.2.1,8080,ann,plum,Oslo")
	f.Fuzz(func(t *testing.T, text string) {
		l, err := parseText(t, Options{}, text)
		require.NotContains(t, fmt.Sprint(err), "plum")
		if err != nil {
			return
		}
		// Every entry can be written as a URL, which is what the errors advise.
		for _, e := range l.entries {
			line := e.Scheme + "://" + url.UserPassword(e.User, e.Password).String() + "@" + e.Addr
			if len(line) <= maxLineBytes {
				require.Equal(t, e.identity(), parseOne(t, Options{Format: urlLayout.name}, line))
			}
		}
	})
}
