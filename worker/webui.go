package main

import (
	"net/url"

	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// workflowURL returns a function that builds a proxy's Temporal Web UI link, or nil if
// temporal.ui is unset.
func (p *process) workflowURL() (func(namespace, name string) string, error) {
	if p.cfg.Temporal.UI == "" {
		return nil, nil //nolint:nilnil // links are optional
	}
	server, err := p.cfg.Temporal.Server(p.opts.Environment, p.log)
	if err != nil {
		return nil, err
	}
	base := p.cfg.Temporal.UI + "/namespaces/" + url.PathEscape(server.Options.Namespace) + "/workflows/"
	return func(namespace, name string) string {
		return base + url.PathEscape(proxy.WorkflowID(namespace, name))
	}, nil
}
