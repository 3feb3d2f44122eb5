package guest

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

// addresses returns the address function of one cloud, which repeats after 254 instances. Its /24
// is named after a reserved port, so the guests of all tests on this machine can use port 3128.
// That needs Linux, which routes all of 127.0.0.0/8. Other systems have only 127.0.0.1 by default.
func addresses(t testing.TB) func(n int) netip.Addr {
	t.Helper()
	port, err := ports.Take()
	require.NoError(t, err)
	return func(n int) netip.Addr {
		if runtime.GOOS != "linux" {
			return netip.AddrFrom4([4]byte{127, 0, 0, 1})
		}
		// The high bit avoids the ranges of gcefaked and the local provider.
		return netip.AddrFrom4([4]byte{127, 0x80 | byte(port>>8), byte(port), byte(1 + n%254)}) //nolint:gosec // a port
	}
}

func always(Machine) bool { return true }

// start runs the guests of the machines that work, until the test ends.
func start(t testing.TB, works func(Machine) bool, machines func() []Machine) {
	working := func() []Machine {
		return slices.DeleteFunc(slices.Clone(machines()), func(m Machine) bool { return !works(m) })
	}
	var wg sync.WaitGroup
	wg.Go(func() { Run(t.Context(), working, t.Output()) })
	t.Cleanup(wg.Wait)
}

// GCE starts a fake Compute Engine with guests.
func GCE(t testing.TB, opts gcefake.Options) *gcefake.Server {
	t.Helper()
	return GCEWhere(t, opts, always)
}

// GCEWhere is like GCE, but a machine has its guest only while works reports true. works is called at each poll.
func GCEWhere(t testing.TB, opts gcefake.Options, works func(Machine) bool) *gcefake.Server {
	t.Helper()
	cloud, address := gcefake.Start(t, opts), addresses(t)
	cloud.Addresses(func(n uint64) string { return address(int(n)).String() }) //nolint:gosec // a serial number
	start(t, works, func() []Machine { return GCEMachines(cloud.Instances()) })
	return cloud
}

// GCEMachines returns the instances that are running and have an external address.
func GCEMachines(all []*computepb.Instance) (machines []Machine) {
	for _, i := range all {
		address, err := netip.ParseAddr(externalIP(i))
		if err != nil || i.GetStatus() != gcefake.Running {
			continue
		}
		metadata := map[string]string{}
		for _, item := range i.GetMetadata().GetItems() {
			metadata[item.GetKey()] = item.GetValue()
		}
		m := Machine{ID: i.GetName(), Address: address, UserData: metadata["user-data"]}
		if port, err := strconv.ParseUint(metadata[providers.MarkPrefix+"port"], 10, 16); err == nil {
			m.Port = uint16(port)
		}
		machines = append(machines, m)
	}
	return machines
}

func externalIP(i *computepb.Instance) string {
	for _, nic := range i.GetNetworkInterfaces() {
		for _, access := range nic.GetAccessConfigs() {
			if ip := access.GetNatIP(); ip != "" {
				return ip
			}
		}
	}
	return ""
}

// EC2 starts a fake EC2 with guests. It sets opts.Address.
func EC2(t testing.TB, opts ec2fake.Options) *ec2fake.Server {
	t.Helper()
	return EC2Where(t, opts, always)
}

// EC2Where is to EC2 what GCEWhere is to GCE.
func EC2Where(t testing.TB, opts ec2fake.Options, works func(Machine) bool) *ec2fake.Server {
	t.Helper()
	opts.Address = addresses(t)
	cloud := ec2fake.New(t, opts)
	var machines []Machine
	start(t, works, func() []Machine {
		// The fake lists instances and addresses separately, in the same order. They pair up if
		// nothing changed between the calls and every running instance has an address.
		running := cloud.Running()
		instances := slices.DeleteFunc(cloud.Instances(), func(i ec2fake.Instance) bool { return i.State != "running" })
		if len(instances) == len(running) && slices.Equal(running, cloud.Running()) {
			machines = nil
			for n, i := range instances {
				machines = append(machines, Machine{ID: i.ID, Address: running[n], UserData: string(i.UserData)})
			}
		}
		return machines
	})
	return cloud
}

// Hetzner starts a fake Hetzner Cloud with guests. It sets opts.Address.
func Hetzner(t testing.TB, opts hcloudfake.Options) *hcloudfake.Server {
	t.Helper()
	return HetznerWhere(t, opts, always)
}

// HetznerWhere is to Hetzner what GCEWhere is to GCE.
func HetznerWhere(t testing.TB, opts hcloudfake.Options, works func(Machine) bool) *hcloudfake.Server {
	t.Helper()
	var mu sync.Mutex
	created := map[netip.Addr]Machine{}
	observe := opts.Observe
	opts.Address, opts.Observe = addresses(t), func(e hcloudfake.Exchange) {
		if m, ok := createdServer(e); ok {
			mu.Lock()
			created[m.Address] = m
			mu.Unlock()
		}
		if observe != nil {
			observe(e)
		}
	}
	cloud := hcloudfake.New(t, opts)
	start(t, works, func() (machines []Machine) {
		running := cloud.Running()
		mu.Lock()
		defer mu.Unlock()
		for _, address := range running {
			if m, ok := created[address]; ok {
				machines = append(machines, m)
			}
		}
		return machines
	})
	return cloud
}

// createdServer returns the server that an exchange has created, if any.
func createdServer(e hcloudfake.Exchange) (Machine, bool) {
	var spec hcloudfake.Spec
	var response struct {
		Server struct {
			PublicNet struct{ IPv4 struct{ IP netip.Addr } } `json:"public_net"`
		}
	}
	if e.Status != http.StatusCreated || json.Unmarshal(e.RequestBody, &spec) != nil ||
		json.Unmarshal(e.ResponseBody, &response) != nil {
		return Machine{}, false
	}
	address := response.Server.PublicNet.IPv4.IP
	return Machine{ID: spec.Name, Address: address, UserData: spec.UserData}, address.IsValid()
}

// DigitalOcean starts a fake DigitalOcean with guests. It sets opts.Address.
func DigitalOcean(t testing.TB, opts dofake.Options) *dofake.Server {
	t.Helper()
	return DigitalOceanWhere(t, opts, always)
}

// DigitalOceanWhere is to DigitalOcean what GCEWhere is to GCE.
func DigitalOceanWhere(t testing.TB, opts dofake.Options, works func(Machine) bool) *dofake.Server {
	t.Helper()
	opts.Address = addresses(t)
	cloud := dofake.New(t, opts)
	start(t, works, func() (machines []Machine) {
		for _, d := range cloud.Droplets() {
			if d.Running {
				machines = append(machines, Machine{ID: d.Name, Address: d.Address, UserData: d.Delivered()})
			}
		}
		return machines
	})
	return cloud
}
