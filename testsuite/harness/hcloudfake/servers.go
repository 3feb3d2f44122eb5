package hcloudfake

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/restfake"
)

// Spec is the body of a request to create a server.
type Spec struct {
	Name       string            `json:"name"`
	ServerType string            `json:"server_type"`
	Image      string            `json:"image"`
	Location   string            `json:"location"`
	UserData   string            `json:"user_data"`
	Labels     map[string]string `json:"labels"`
	SSHKeys    []int64           `json:"ssh_keys"`
	Firewalls  []struct {
		ID int64 `json:"firewall"`
	} `json:"firewalls"`
	PublicNet struct {
		IPv4 bool `json:"enable_ipv4"`
		IPv6 bool `json:"enable_ipv6"`
	} `json:"public_net"`
}

type server struct {
	Spec
	id               int64
	status           string
	ipv4             netip.Addr
	created, deleted time.Time
	locked, blocked  bool
	create, start    *action
	failure          Failure
	step             int // index in bootSteps, or its length once the boot has ended
}

const maxUserData = 32 << 10

var hostnameRE = regexp.MustCompile(`^[a-zA-Z0-9]([-.a-zA-Z0-9]{0,61}[a-zA-Z0-9])?$`)

func (s *Server) live() []*server {
	return slices.DeleteFunc(slices.Clone(s.servers), func(srv *server) bool { return !srv.deleted.IsZero() })
}

// find returns the first server that exists and matches, or nil.
func (s *Server) find(match func(*server) bool) *server {
	for _, srv := range s.servers {
		if srv.deleted.IsZero() && match(srv) {
			return srv
		}
	}
	return nil
}

func (s *Server) byID(id int64) *server {
	return s.find(func(srv *server) bool { return srv.id == id })
}

func (s *Server) byName(name string) *server {
	return s.find(func(srv *server) bool { return srv.Name == name })
}

// attached reports whether srv still holds its firewalls and Primary IPs. Primary IPs that were
// created with a server have auto_delete set.
func (s *Server) attached(srv *server) bool {
	return srv.deleted.IsZero() || s.opts.Now().Before(srv.deleted.Add(s.opts.DetachTime))
}

func (s *Server) createServer(r request) response {
	var spec Spec
	spec.PublicNet.IPv4, spec.PublicNet.IPv6 = true, true
	if json.Unmarshal(r.Payload, &spec) != nil {
		return badJSON()
	}
	spec.Location = cmp.Or(spec.Location, locations[0].Name)
	if field, message := s.problem(spec); message != "" {
		return invalidInput(field, message)
	}
	if rejection := s.checkCreate(spec); rejection.Status != 0 {
		return rejection
	}
	srv := s.add(spec)
	body := object{"server": s.render(srv), "action": srv.create, "next_actions": []*action{srv.start}}
	body["root_password"] = nil
	if len(spec.SSHKeys) == 0 {
		s.passwordMails++
		body["root_password"] = "dummy-root-password"
	}
	return restfake.JSON(http.StatusCreated, body)
}

func (s *Server) problem(spec Spec) (field, message string) {
	wanted, serverType := offer{spec.ServerType, spec.Location}, typeNamed(spec.ServerType)
	imageProblem := s.imageProblem(spec.Image, serverType.architecture)
	switch {
	case !hostnameRE.MatchString(spec.Name):
		return "name", "name must be a valid hostname"
	case serverType.id == 0:
		return "server_type", "unknown server type"
	case imageProblem != "":
		return "image", imageProblem
	case !s.orderable(wanted), s.stock[wanted] == Unsupported:
		return noField, "unsupported location for server type"
	case len(spec.UserData) > maxUserData:
		return "user_data", "user_data is too long"
	case len(spec.Firewalls) > maxFirewallsPerServer:
		return "firewalls", "too many firewalls"
	case labelProblem(spec.Labels) != "":
		return "labels", labelProblem(spec.Labels)
	}
	return "", ""
}

// checkCreate returns the zero response if the project can hold the server. The reference gives no
// order for these checks. The name comes last, so that a client cannot rely on uniqueness_error.
func (s *Server) checkCreate(spec Spec) response {
	for _, f := range spec.Firewalls {
		if s.firewallIndex(f.ID) < 0 {
			return notFound("firewall")
		}
	}
	for _, id := range spec.SSHKeys {
		if s.keyIndex(id) < 0 {
			return invalidInput("ssh_keys", "SSH key not found")
		}
	}
	return s.checkRoom(spec)
}

func (s *Server) checkRoom(spec Spec) response {
	switch {
	case s.limit >= 0 && len(s.live()) >= s.limit:
		return apiError{http.StatusForbidden, "resource_limit_exceeded", "server limit reached"}.response()
	case s.addressLimit >= 0 && s.primaryIPs()+spec.primaryIPs() > s.addressLimit:
		return apiError{http.StatusForbidden, "resource_limit_exceeded", "Primary IP limit exceeded"}.response()
	case s.soldOut[spec.Location], s.stock[offer{spec.ServerType, spec.Location}] == SoldOut:
		return apiError{http.StatusPreconditionFailed, "resource_unavailable", "error during placement"}.response()
	case s.byName(spec.Name) != nil:
		return nameTaken("server")
	}
	return response{}
}

// primaryIPs counts IPv4 and IPv6 together, as the limit does.
func (spec Spec) primaryIPs() (n int) {
	for _, enabled := range []bool{spec.PublicNet.IPv4, spec.PublicNet.IPv6} {
		if enabled {
			n++
		}
	}
	return n
}

func (s *Server) primaryIPs() (n int) {
	for _, srv := range s.servers {
		if s.attached(srv) {
			n += srv.primaryIPs()
		}
	}
	return n
}

func (s *Server) add(spec Spec) *server {
	srv := &server{Spec: spec, id: s.nextID(), status: bootSteps[0].status, created: s.opts.Now()}
	if spec.PublicNet.IPv4 {
		srv.ipv4 = s.opts.Address(s.created)
	}
	s.created++
	srv.create, srv.start = s.begin("create_server", srv), s.begin("start_server", srv)
	if len(s.failures) > 0 {
		srv.failure, s.failures = s.failures[0], s.failures[1:]
	}
	s.servers = append(s.servers, srv)
	return srv
}

func (s *Server) getServer(r request) response {
	srv := s.byID(r.ID())
	if srv == nil {
		return notFound("server")
	}
	return restfake.JSON(http.StatusOK, object{"server": s.read(srv)})
}

func (s *Server) listServers(r request) response {
	servers, meta := page(s, r, slices.DeleteFunc(s.live(), func(srv *server) bool {
		return !matches(r, srv.Name, srv.Labels) || !matchesStatus(r, srv.status)
	}))
	rendered := []object{}
	for _, srv := range servers {
		rendered = append(rendered, s.read(srv))
	}
	if len(s.deleteAfterPage) > 0 {
		s.byName(s.deleteAfterPage[0]).deleted = s.opts.Now()
		s.deleteAfterPage = s.deleteAfterPage[1:]
	}
	return restfake.JSON(http.StatusOK, object{"servers": rendered, "meta": meta})
}

// deleteServer removes the server from the project at once.
func (s *Server) deleteServer(r request) response {
	srv := s.byID(r.ID())
	switch {
	case srv == nil:
		return notFound("server")
	case s.isLocked(srv):
		return apiError{http.StatusLocked, "locked", "cannot perform operation because server is locked"}.response()
	}
	started := s.begin("delete_server", srv)
	accepted := *started
	if s.deleteFailure.Code == "" {
		srv.deleted = s.opts.Now()
	} else {
		s.finish(started, s.deleteFailure)
	}
	return restfake.JSON(http.StatusOK, object{"action": &accepted})
}

func (s *Server) isLocked(srv *server) bool {
	lockedByBoot := s.opts.LocksWhileBooting && srv.booting()
	return srv.locked || lockedByBoot
}

func (s *Server) render(srv *server) object {
	firewalls := []object{}
	for _, f := range srv.Firewalls {
		firewalls = append(firewalls, object{"id": f.ID, "status": "applied"})
	}
	network := object{"ipv4": nil, "ipv6": nil, "floating_ips": []int64{}, "firewalls": firewalls}
	if srv.ipv4.IsValid() {
		network["ipv4"] = object{"id": srv.id, "ip": srv.ipv4, "blocked": srv.blocked, "dns_ptr": "static.example.com"}
	}
	if srv.PublicNet.IPv6 {
		network["ipv6"] = object{"ip": fmt.Sprintf("2001:db8:%x::/64", srv.id), "blocked": false, "dns_ptr": nil}
	}
	return object{
		"id": srv.id, "name": srv.Name, "status": srv.status, "created": restfake.Timestamp(srv.created),
		"labels": nonNil(srv.Labels), "public_net": network, "private_net": []object{}, "locked": s.isLocked(srv),
		"location": locationNamed(srv.Location), "server_type": s.renderServerType(typeNamed(srv.ServerType)),
		"image": nil, "iso": nil, "rescue_enabled": false, "backup_window": nil, "primary_disk_size": 40,
		"included_traffic": nil, "ingoing_traffic": nil, "outgoing_traffic": nil,
		"protection": object{"delete": false, "rebuild": false},
	}
}

func (s *Server) listPrimaryIPs(r request) response {
	var found []object
	for _, srv := range s.servers {
		if ip := r.URL.Query().Get("ip"); s.attached(srv) && srv.ipv4.IsValid() && (ip == "" || ip == srv.ipv4.String()) {
			found = append(found, object{
				"id": srv.id, "name": fmt.Sprint("primary_ip-", srv.id), "ip": srv.ipv4, "type": "ipv4",
				"assignee_id": srv.id, "assignee_type": "server", "auto_delete": true, "blocked": srv.blocked,
				"created": restfake.Timestamp(srv.created), "dns_ptr": []object{}, "labels": object{},
				"location": locationNamed(srv.Location), "protection": object{"delete": false},
			})
		}
	}
	return list(s, r, "primary_ips", found)
}
