package kubernetes

import (
	"fmt"
	"net/netip"
	"strings"
)

// The paths within the container.
const (
	configDir    = "/etc/egressfleet"
	configFile   = "squid.conf"
	passwordFile = "htpasswd"
)

// privacyConf hides the proxy from sites, to which Squid would send its own max-age and keep-alive.
// It also keeps Squid's version and the request's headers, which include the login, out of error pages.
const privacyConf = `visible_hostname egressfleet
forwarded_for delete
via off
acl sent_cache_control req_header Cache-Control .
acl sent_connection req_header Connection .
request_header_access Cache-Control deny all
request_header_add Cache-Control "%'{Cache-Control}>h" sent_cache_control
request_header_access Connection deny !sent_connection
email_err_data off
httpd_suppress_version_string on
`

// squidConf renders a deny-by-default Squid configuration. It disables the PID file, which would
// survive a container restart and stop the next Squid from starting.
func squidConf(port int, r ranges, login bool) string {
	var b strings.Builder
	fmt.Fprintf(&b, "http_port %d\n", port)
	writeACL(&b, "clients src", r.allowed())
	// Separate ACLs, so that a configured range cannot conflict with one that is always denied.
	writeACL(&b, "denied_targets dst", alwaysDenied())
	writeACL(&b, "denied_by_config dst", r.denied)

	// For tunnels and plain HTTP alike. The other ports below 1025 belong to services such as mail.
	b.WriteString(`acl web_ports port 80 443 1025-65535
http_access deny !clients
`)
	if login {
		b.WriteString(loginConf)
	}
	b.WriteString(`http_access deny !web_ports
http_access deny manager
http_access deny denied_targets
`)
	if len(r.denied) > 0 {
		b.WriteString("http_access deny denied_by_config\n")
	}

	b.WriteString(`http_access allow clients
http_access deny all
` + privacyConf + `cache deny all
cache_mem 0 MB
memory_cache_shared off
memory_pools off
access_log none
cache_log /dev/null
cache_store_log none
netdb_filename none
pinger_enable off
pid_filename none
logfile_rotate 0
coredump_dir /tmp
max_filedescriptors 4096
shutdown_lifetime 3 seconds
`)
	return b.String()
}

func writeACL(b *strings.Builder, head string, list []netip.Prefix) {
	for _, prefix := range list {
		fmt.Fprintf(b, "acl %s %s\n", head, prefix)
	}
}
