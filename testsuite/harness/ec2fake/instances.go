package ec2fake

import (
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	pending      = "pending"
	running      = "running"
	shuttingDown = "shutting-down"
	terminated   = "terminated"
)

type reservation struct {
	Instances []instance `xml:"instancesSet>item"`
}

// instance is copied into responses, so its slices and pointers are replaced, never modified.
type instance struct {
	ID       string       `xml:"instanceId"`
	State    string       `xml:"instanceState>name"`
	Reason   *stateReason `xml:"stateReason"`
	PublicIP string       `xml:"ipAddress,omitempty"`
	Token    string       `xml:"clientToken"`
	Zone     string       `xml:"placement>availabilityZone"`
	Type     string       `xml:"instanceType"`
	Cores    int          `xml:"cpuOptions>coreCount"`
	Threads  int          `xml:"cpuOptions>threadsPerCore"`
	Market   string       `xml:"instanceLifecycle,omitempty"`
	Launched time.Time    `xml:"launchTime"` // of the latest start
	Groups   []groupRef   `xml:"networkInterfaceSet>item>groupSet>item"`
	Tags     []tag        `xml:"tagSet>item"`

	lagging
	region   string
	request  query
	subnet   subnet
	image    image
	machine  instanceType
	userData []byte
	address  netip.Addr
	created  time.Time
	shutAt   time.Time
	polled   bool   // it has been described by its ID
	failure  string // the state reason with which its launch will fail
}

type stateReason struct {
	Code    string `xml:"code"`
	Message string `xml:"message"`
}

type groupRef struct {
	ID string `xml:"groupId"`
}

// ofType sets the instance type, whose cores have two threads unless it has one vCPU.
func (i *instance) ofType(machine instanceType) *instance {
	i.machine, i.Type, i.Threads = machine, machine.Name, min(machine.VCPUs, 2)
	i.Cores = machine.VCPUs / i.Threads
	return i
}

// boot starts the instances whose time has come, and gives them their addresses.
func (s *Server) boot() {
	for _, i := range s.instances {
		if i.State == pending && (i.polled || s.opts.BootTime > 0) && time.Since(i.Launched) >= s.opts.BootTime {
			i.State = running
			if i.failure != "" {
				s.terminate(i, i.failure)
			}
		}
		if i.State == running && i.PublicIP == "" && i.wantsAddress() && !s.noAddresses {
			i.PublicIP = i.address.String()
		}
	}
}

func (i *instance) wantsAddress() bool {
	if value := i.request.Get("NetworkInterface.1.AssociatePublicIpAddress"); value != "" {
		return value == "true"
	}
	return i.subnet.Default
}

// shutDown begins a termination, which completes once the instance has been described after Options.DeleteTime.
func (i *instance) shutDown(reason string) {
	if i.State != shuttingDown && i.State != terminated {
		i.State, i.Reason = shuttingDown, &stateReason{reason, reason + ": the instance was terminated"}
		i.shutAt = time.Now()
	}
}

// terminate releases everything but the instance's record.
func (s *Server) terminate(i *instance, reason string) {
	i.shutDown(reason)
	i.State, i.PublicIP, i.Groups = terminated, "", nil
	s.volumes = slices.DeleteFunc(s.volumes, func(v *volume) bool { return v.instance == i && v.deleteOnTermination })
	for _, v := range s.volumes {
		if v.instance == i {
			v.instance, v.Status = nil, "available"
		}
	}
}

func (s *Server) findInstance(region, id string) (*instance, *Error) {
	for _, i := range s.instances {
		if i.region == region && i.ID == id && i.visible() {
			return i, nil
		}
	}
	return nil, clientError("InvalidInstanceID.NotFound", "The instance ID '%s' does not exist", id)
}

func (s *Server) describeInstances(q query) (response, *Error) {
	if s.describesDisruptedZone(q) {
		return response{}, &Error{http.StatusServiceUnavailable, "Unavailable", "The service is unavailable."}
	}
	if !q.Has("InstanceId.1") {
		return s.listInstances(q)
	}
	if q.Has("MaxResults") {
		return response{}, clientError("InvalidParameterCombination",
			"The parameter instancesSet cannot be used with the parameter maxResults")
	}
	found := new(list[reservation])
	for _, id := range q.strings("InstanceId") {
		i, err := s.findInstance(q.region, id)
		if err != nil {
			return response{}, err
		}
		i.polled = true
		found.Items = append(found.Items, s.report(i))
	}
	return response{Reservations: found}, nil
}

// describesDisruptedZone reports whether the request names an instance in that zone, or none at all.
func (s *Server) describesDisruptedZone(q query) bool {
	ids := q.strings("InstanceId")
	return strings.HasPrefix(s.disrupted, q.region) && (len(ids) == 0 ||
		slices.ContainsFunc(s.instances, func(i *instance) bool {
			return i.Zone == s.disrupted && slices.Contains(ids, i.ID)
		}))
}

// listInstances returns one page. Its token is the last ID, so deletions do not move later pages.
func (s *Server) listInstances(q query) (response, *Error) {
	filters, err := q.filters()
	if err != nil {
		return response{}, err
	}
	size, err := s.instancesPerPage(q)
	if err != nil {
		return response{}, err
	}
	page := response{Reservations: new(list[reservation])}
	for _, i := range s.instances {
		if i.region != q.region || i.ID <= q.Get("NextToken") || !filters.match(i.Tags, nil) || !i.visible() {
			continue
		}
		page.Reservations.Items = append(page.Reservations.Items, s.report(i))
		if len(page.Reservations.Items) == size {
			page.NextToken = i.ID
			break
		}
	}
	if s.afterPage != nil {
		s.afterPage()
	}
	return page, nil
}

// instancesPerPage returns zero if there is no limit.
func (s *Server) instancesPerPage(q query) (int, *Error) {
	size, _ := strconv.Atoi(q.Get("MaxResults"))
	if q.Has("MaxResults") && (size < 5 || size > 1000) {
		return 0, clientError("InvalidParameterValue", "Value ( %d ) for parameter maxResults is invalid.", size)
	}
	if s.pageSize > 0 {
		return s.pageSize, nil
	}
	return size, nil
}

func (s *Server) report(i *instance) reservation {
	r := reservation{[]instance{*i}}
	if i.State == shuttingDown && time.Since(i.shutAt) >= s.opts.DeleteTime {
		s.terminate(i, "")
	}
	return r
}

func (s *Server) terminateInstances(q query) (response, *Error) {
	for _, id := range q.strings("InstanceId") {
		i, err := s.findInstance(q.region, id)
		if err != nil {
			return response{}, err
		}
		i.shutDown("Client.UserInitiatedShutdown")
	}
	return response{}, nil
}
