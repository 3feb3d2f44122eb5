package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/run/clientenv"
	"github.com/egressfleet/egressfleet/starter/internal/run/process"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// This file decides which connections past the proxy end a command.
//
// Ending a correct crawl is the worse mistake, so a connection counts only if it cannot be to a service that the user
// has named. A socket shows an address, and not the name that was looked up. A domain includes all its subdomains, and
// an object store answers each lookup with other addresses, so no lookup of ours could tell whether an address belongs
// to a domain. A port on which a domain is exempt is therefore not watched at all, and the run says so at its start.

// directWatch is what a run can tell of its command's direct connections.
type directWatch struct {
	ports       []uint16 // none if it can tell nothing
	ownServices clientenv.NoProxy
	// notice says what the run cannot tell, or is "".
	notice string
}

// directFacts is what a directWatch depends on.
type directFacts struct {
	samplerErr error // of process.CheckSampler
	noProxy    clientenv.NoProxy
	// inherited is the user's no_proxy. The command does not get it, but it too names the user's own services.
	inherited clientenv.NoProxy
	program   string // of the command
	isRoot    bool
}

func (r *run) directFacts() directFacts {
	return directFacts{
		samplerErr: process.CheckSampler(),
		noProxy:    r.noProxy,
		inherited:  clientenv.Inherited(os.Getenv),
		program:    r.Command.name(),
		isRoot:     os.Geteuid() == 0,
	}
}

func planDirectWatch(f directFacts) directWatch {
	const cannotTell = "run cannot tell whether the command bypasses the proxy"
	if f.samplerErr != nil {
		return directWatch{notice: fmt.Sprintf("%s, because %v; %s says what each client needs",
			cannotTell, f.samplerErr, runlink.ClientsHelp)}
	}

	w := directWatch{ownServices: slices.Concat(f.noProxy, f.inherited)}
	var unwatched []string
	var cause string
	for _, port := range process.WebPorts() {
		if domain := f.noProxy.DomainOn(port); domain != "" {
			unwatched = append(unwatched, strconv.Itoa(int(port)))
			cause = domain + " of --no-proxy; to have it watch, name your own services by IP address, there and in URLs"
		} else if domain := f.inherited.DomainOn(port); domain != "" {
			unwatched = append(unwatched, strconv.Itoa(int(port)))
			cause = domain + " of the inherited no_proxy; to have it watch, unset no_proxy and NO_PROXY"
		} else {
			w.ports = append(w.ports, port)
		}
	}

	// The crawler of these programs is a child of a daemon, or has sockets that only root may see.
	isHidden := f.program == "docker" || (f.program == "sudo" && !f.isRoot)
	switch {
	case isHidden:
		w.notice = fmt.Sprintf("%s, because %s hides its connections; run egressfleet itself under %[2]s instead",
			cannotTell, f.program)
	case len(unwatched) > 0:
		w.notice = fmt.Sprintf("%s on port %s, because any address may belong to %s",
			cannotTell, strings.Join(unwatched, " or "), cause)
	}
	return w
}

// directAwaiter returns the first direct connection of a family, or false once ctx is done.
type directAwaiter func(context.Context, *process.Family) (_ process.Connection, found bool)

// await is a directAwaiter.
func (w directWatch) await(ctx context.Context, family *process.Family) (_ process.Connection, found bool) {
	if len(w.ports) == 0 {
		return process.Connection{}, false
	}
	return process.AwaitDirect(ctx, process.Sampler(family, w.ports, w.ownServices.HasAddress))
}

func describeDirect(c process.Connection) string {
	return fmt.Sprintf("%s has connected directly to %s", terminal.Clean(c.Program), c.Address)
}

// directError is the failure of a run whose command has made a direct connection.
func directError(c process.Connection, noProxy clientenv.NoProxy) error {
	lines := []string{describeDirect(c) + ", from this machine's own address and past every rate and robots.txt"}
	for _, remedy := range clientenv.Remedies(c.Executable) {
		lines = append(lines, "for "+remedy.Client+", write: "+remedy.Line)
	}
	lines = append(lines,
		"any other client must use the proxy in $https_proxy; see "+runlink.ClientsHelp,
		"if that is a service of your own, use "+noProxy.FlagWith(c.Address.Addr().String())+
			", or put its name there if its address changes")
	return errors.New(strings.Join(lines, "\n  "))
}
