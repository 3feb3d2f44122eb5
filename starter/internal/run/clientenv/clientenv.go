// Package clientenv makes the environment in which common HTTP clients use a proxy and trust its CA, without a change
// to their code. docs/guides/run.md has the table of clients.
package clientenv

import (
	"errors"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/config"
)

const (
	fileMode     = 0o600
	dirMode      = 0o700
	maxFileBytes = 16 << 20
)

// Options describes the proxy.
type Options struct {
	Proxy   netip.AddrPort
	NoProxy NoProxy
	CA      []byte // in PEM; nil if the proxy does not intercept
	Dir     string // an absolute path without a colon, where the files for the clients are written
	WorkDir string // of the clients, where the relative paths in their variables start
}

func (o Options) url() string { return "http://" + o.Proxy.String() }

// variables is an environment by name.
type variables map[string]string

// New returns environ with the clients' variables, and writes the files that they name.
func New(environ []string, o Options) ([]string, error) {
	env := variables{}
	for _, line := range environ {
		name, value, _ := strings.Cut(line, "=")
		env[name] = value
	}
	url := o.url()
	// curl ignores HTTP_PROXY, and wget every name in upper case. Other clients prefer those, so both cases are set.
	for _, name := range []string{"http_proxy", "https_proxy", "all_proxy"} {
		env.setInBothCases(name, url)
	}
	env.setInBothCases("no_proxy", o.NoProxy.variable())
	env["NODE_USE_ENV_PROXY"] = "1"
	env["PERL_LWP_ENV_PROXY"] = "1"
	env[config.EnvRunGateway] = url
	env[config.EnvRun] = "tunnel"
	delete(env, config.EnvRunCA)
	delete(env, config.EnvRunCAKeyHash)

	var files trustFiles
	if o.CA != nil {
		var err error
		files, err = env.trust(o)
		if err != nil {
			return nil, err
		}
		env[config.EnvRun] = "intercept"
	}
	env.setJava(o, files)
	env.setChromium(o)
	env.setFirefox()
	if err := errors.Join(env.setPHP(o), env.setWget(o, files), env.setScrapy(o)); err != nil {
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

// read returns nothing of a file that cannot be read, from which a client would get nothing either.
func (o Options) read(path string) []byte {
	if !filepath.IsAbs(path) {
		path = filepath.Join(o.WorkDir, path)
	}
	text, _ := limitfile.Read(path, maxFileBytes)
	return text
}
