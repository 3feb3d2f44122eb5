//go:build tools && linux

package namespaces

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// stockProxy describes how to run a proxy packaged by Debian.
type stockProxy struct {
	port int
	args func(file, service string) []string
	path string
	// rules returns Debian's configuration, changed to allow an address or anyClient.
	rules func(t *testing.T, clients string) string
}

const anyClient = "any"

func stock() map[string]stockProxy {
	return map[string]stockProxy{
		"squid": {
			port: 3128, path: "/usr/sbin/squid", rules: squidRules,
			args: func(file, service string) []string { return []string{"-N", "-d", "1", "-n", service, "-f", file} },
		},
		"tinyproxy": {
			port: 8888, path: "/usr/bin/tinyproxy", rules: tinyproxyRules,
			args: func(file, _ string) []string { return []string{"-d", "-c", file} },
		},
	}
}

// squidRules allows clients ahead of the final deny rule, and disables disk and DNS use.
func squidRules(t *testing.T, clients string) string {
	t.Helper()
	text := readConfigWithout(t, "/etc/squid/squid.conf", "http_port", "coredump_dir")
	const last = "\nhttp_access deny all\n"
	require.Contains(t, text, last, "the stock rules")
	if clients == anyClient {
		clients = "all"
	} else {
		text = "acl clients src " + clients + "\n" + text
		clients = "clients"
	}
	return strings.Replace(text, last, "\nhttp_access allow "+clients+last, 1) + `
http_port ` + net.JoinHostPort(proxyIP, strconv.Itoa(stock()["squid"].port)) + `
dns_nameservers 127.0.0.1
pid_filename none
cache deny all
cache_mem 8 MB
access_log none
cache_log /dev/null
netdb_filename none
pinger_enable off
coredump_dir /
shutdown_lifetime 0 seconds
visible_hostname proxy.example
`
}

// tinyproxyRules replaces the Allow rules. Without any, tinyproxy accepts every client.
func tinyproxyRules(t *testing.T, clients string) string {
	t.Helper()
	text := readConfigWithout(t, "/etc/tinyproxy/tinyproxy.conf", "Port", "LogFile", "PidFile", "User", "Group", "Allow")
	if clients != anyClient {
		text += "\nAllow " + clients + "\n"
	}
	return text + "\nListen " + proxyIP + "\nPort " + strconv.Itoa(stock()["tinyproxy"].port) + "\n"
}

// readConfigWithout reads a configuration file and drops the given settings.
func readConfigWithout(t *testing.T, path string, settings ...string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err, "on Debian: apt-get install -y --no-install-recommends squid tinyproxy")
	return regexp.MustCompile(`(?m)^(`+strings.Join(settings, "|")+`) .*$`).ReplaceAllString(string(text), "")
}

// serve runs a stock proxy until stop is called or the test ends, and waits until it listens.
func (nw *network) serve(name, clients string) (stop func()) {
	nw.t.Helper()
	s := stock()[name]
	dir := nw.t.TempDir()
	require.NoError(nw.t, os.Chmod(filepath.Dir(dir), 0o755))
	require.NoError(nw.t, os.Chmod(dir, 0o755)) // the proxies drop privileges
	file := filepath.Join(dir, name+".conf")
	require.NoError(nw.t, os.WriteFile(file, []byte(s.rules(nw.t, clients)), 0o644))
	service := regexp.MustCompile(`\W`).ReplaceAllString(string(nw.proxies), "") // names squid's shared memory
	cmd := exec.Command("ip", append([]string{"netns", "exec", string(nw.proxies), s.path}, s.args(file, service)...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // so that its helpers are killed too
	process := fleettest.Start(nw.t, cmd)
	stop = func() { _ = process.Stop(os.Interrupt) } // lets squid release its shared memory
	nw.t.Cleanup(stop)
	address := nw.proxy(name).Address
	process.WaitUntil(func() bool {
		conn, err := nw.client.dial(nw.t.Context(), "tcp", address)
		if err == nil {
			_ = conn.Close()
		}
		return err == nil
	})
	return stop
}

func (nw *network) proxy(name string) probe.Proxy {
	return probe.Proxy{Address: net.JoinHostPort(proxyIP, strconv.Itoa(stock()[name].port))}
}
