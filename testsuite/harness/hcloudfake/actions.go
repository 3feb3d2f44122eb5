package hcloudfake

import (
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

const (
	statusRunning  = "running"
	statusStarting = "starting"
	statusOff      = "off"
)

// bootSteps are the statuses of a new server, and the percentage of BootTime at which each ends.
// Hetzner's fleeting plugin notes that a new server is off before it starts.
var bootSteps = []struct {
	status string
	until  time.Duration
}{{"initializing", 60}, {statusOff, 75}, {statusStarting, 100}}

type action struct {
	ID        int64      `json:"id"`
	Command   string     `json:"command"`
	Status    string     `json:"status"`
	Progress  int        `json:"progress"`
	Started   string     `json:"started"`
	Finished  *string    `json:"finished"`
	Resources []resource `json:"resources"`
	Error     object     `json:"error"`
}

type resource struct {
	ID   int64  `json:"id"`
	Type string `json:"type"`
}

func (s *Server) newAction(command string, on resource) *action {
	return &action{
		ID: s.nextID(), Command: command, Status: statusRunning, Started: restfake.Timestamp(s.opts.Now()),
		Resources: []resource{on},
	}
}

func (s *Server) begin(command string, srv *server) *action {
	a := s.newAction(command, resource{srv.id, "server"})
	s.actions = append(s.actions, a)
	return a
}

// finish completes a running action, with an error if failure has a code.
func (s *Server) finish(a *action, failure Failure) {
	if a.Status != statusRunning {
		return
	}
	a.Status, a.Progress, a.Finished = "success", 100, new(restfake.Timestamp(s.opts.Now()))
	if failure.Code != "" {
		a.Status, a.Error = "error", object{"code": failure.Code, "message": failure.Message}
	}
}

func (srv *server) booting() bool { return srv.deleted.IsZero() && srv.step < len(bootSteps) }

// progress advances a boot that is driven by time.
func (s *Server) progress(srv *server) {
	for s.opts.BootTime > 0 && srv.booting() &&
		s.opts.Now().Sub(srv.created) >= s.opts.BootTime*bootSteps[srv.step].until/100 {
		s.advance(srv)
	}
}

// read renders a server, and advances a boot that is driven by reads.
func (s *Server) read(srv *server) object {
	rendered := s.render(srv)
	if s.opts.BootTime == 0 && srv.booting() {
		s.advance(srv)
	}
	return rendered
}

func (s *Server) advance(srv *server) {
	srv.step++
	if !srv.failure.AtStart && srv.failure.Code != "" {
		s.finish(srv.create, srv.failure)
	}
	s.finish(srv.create, Failure{})
	switch {
	case srv.failure.Code != "":
		s.finish(srv.start, srv.failure)
		srv.status, srv.step = statusOff, len(bootSteps)
		if srv.failure.Remove {
			srv.deleted = s.opts.Now()
		}
	case srv.booting():
		srv.status = bootSteps[srv.step].status
	default:
		s.finish(srv.start, Failure{})
		srv.status = statusRunning
	}
}

// listActions lists the actions of one server or of all. Only the second includes deleted servers.
func (s *Server) listActions(r request) response {
	one := r.PathValue("id") != ""
	if one && s.byID(r.ID()) == nil {
		return notFound("server")
	}
	return list(s, r, "actions", slices.DeleteFunc(slices.Clone(s.actions), func(a *action) bool {
		return one && a.Resources[0].ID != r.ID() || !matchesStatus(r, a.Status)
	}))
}
