package apirole

import (
	"net"
	"net/url"

	"github.com/egressfleet/egressfleet/api/server"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// addWorkflowLinks gives the web page its links to Temporal's Web UI, if ui is set.
func addWorkflowLinks(options *server.Options, ui, temporalNamespace string) {
	if ui == "" {
		return
	}
	base := ui + "/namespaces/" + url.PathEscape(temporalNamespace) + "/workflows/"
	link := func(workflowID func(namespace, name string) string) func(namespace, name string) string {
		return func(namespace, name string) string { return base + url.PathEscape(workflowID(namespace, name)) }
	}
	options.WorkflowURL = link(proxy.WorkflowID)
	options.PoolWorkflowURL = link(pool.WorkflowID)
}

// gatewayURL returns gateway.url, or else the address of this process's gateway, or else nil. It
// keeps the configured host, because a certificate is more likely to name that than its address.
func gatewayURL(cfg config.Gateway, bound string) (*url.URL, error) {
	if cfg.URL != "" {
		return url.Parse(cfg.URL)
	}
	if bound == "" {
		return nil, nil // the gateway is optional
	}
	_, port, err := net.SplitHostPort(bound)
	u := &url.URL{Scheme: "http", Host: net.JoinHostPort(cfg.Host, port)}
	if cfg.TLS.Certificate != "" {
		u.Scheme = "https"
	}
	return u, err
}
