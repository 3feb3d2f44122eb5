// Package clientenv makes the environment in which common HTTP clients use a proxy and trust its CA, without a change
// to their code. docs/guides/run.md has the table of clients.
package clientenv

import (
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/config"
)

// DefaultNoProxy keeps the connections within this machine off the proxy, such as those to a browser's driver.
const DefaultNoProxy = "localhost,127.0.0.1,::1"

const (
	fileMode     = 0o600
	maxFileBytes = 16 << 20
)

// Options describes the proxy.
type Options struct {
	Proxy   netip.AddrPort
	NoProxy string // hosts that are reached directly, separated by commas
	CA      []byte // in PEM; nil if the proxy does not intercept
	Dir     string // an absolute path, where the files for the clients are written
	WorkDir string // of the clients, where the relative paths in their variables start
}

// variables is an environment by name.
type variables map[string]string

// New returns environ with the clients' variables, and writes the files that they name.
func New(environ []string, o Options) ([]string, error) {
	env := variables{}
	for _, line := range environ {
		name, value, _ := strings.Cut(line, "=")
		env[name] = value
	}
	url := "http://" + o.Proxy.String()
	// curl ignores HTTP_PROXY, and wget every name in upper case. Other clients prefer those, so both cases are set.
	for _, name := range []string{"http_proxy", "https_proxy", "all_proxy"} {
		env.setInBothCases(name, url)
	}
	env.setInBothCases("no_proxy", o.NoProxy)
	env["NODE_USE_ENV_PROXY"] = "1"
	env[config.EnvRunGateway] = url
	env[config.EnvRun] = "tunnel"
	delete(env, config.EnvRunCA)
	delete(env, config.EnvRunCAKeyHash)

	java := javaProxyOptions(o)
	wget := []string{"use_proxy = on", "http_proxy = " + url, "https_proxy = " + url, "no_proxy = " + o.NoProxy}
	if o.CA != nil {
		files, err := env.trust(o)
		if err != nil {
			return nil, err
		}
		env[config.EnvRun] = "intercept"
		java = append(java, "-Djavax.net.ssl.trustStoreType=PKCS12", javaQuote("-Djavax.net.ssl.trustStore="+files.javaStore))
		wget = append(wget, "ca_certificate = "+files.bundle)
	}
	// Of two options with one name, the later wins.
	env["JAVA_TOOL_OPTIONS"] = strings.TrimSpace(env["JAVA_TOOL_OPTIONS"] + " " + strings.Join(java, " "))
	if err := env.extendWgetrc(wget, o); err != nil {
		return nil, err
	}

	var lines []string
	for _, name := range slices.Sorted(maps.Keys(env)) {
		lines = append(lines, name+"="+env[name])
	}
	return lines, nil
}

func (env variables) setInBothCases(name, value string) {
	env[name] = value
	env[strings.ToUpper(name)] = value
}

// extendWgetrc gives wget a copy of the user's own file, followed by lines. No variable names wget's CA.
func (env variables) extendWgetrc(lines []string, o Options) error {
	own := env["WGETRC"]
	if own == "" {
		own = filepath.Join(env["HOME"], ".wgetrc")
	}
	text := o.read(own)
	env["WGETRC"] = filepath.Join(o.Dir, "wgetrc")
	return os.WriteFile(env["WGETRC"], []byte(string(text)+"\n"+strings.Join(lines, "\n")+"\n"), fileMode)
}

// read returns nothing of a file that cannot be read, from which a client would get nothing either.
func (o Options) read(path string) []byte {
	if !filepath.IsAbs(path) {
		path = filepath.Join(o.WorkDir, path)
	}
	text, _ := limitfile.Read(path, maxFileBytes)
	return text
}

func javaProxyOptions(o Options) (options []string) {
	for _, scheme := range []string{"http", "https"} {
		options = append(options,
			"-D"+scheme+".proxyHost="+o.Proxy.Addr().String(),
			"-D"+scheme+".proxyPort="+strconv.Itoa(int(o.Proxy.Port())))
	}
	var patterns []string
	for host := range strings.SplitSeq(o.NoProxy, ",") {
		ip, err := netip.ParseAddr(host)
		switch {
		case host == "":
		case err != nil: // to other clients, a domain includes its subdomains
			patterns = append(patterns, host, "*."+host)
		case ip.Is6():
			patterns = append(patterns, "["+host+"]")
		default:
			patterns = append(patterns, host)
		}
	}
	return append(options, "-Dhttp.nonProxyHosts="+strings.Join(patterns, "|"))
}

// javaQuote protects the spaces and quotes in an option. The JVM knows both kinds of quote, but no backslash.
func javaQuote(option string) string {
	if !strings.ContainsAny(option, " \t\n\"'") {
		return option
	}
	return `"` + strings.ReplaceAll(option, `"`, `"'"'"`) + `"`
}
