package slowcloud

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

// nextSetting begins another line of a provider's block.
const nextSetting = "\n      "

// account is what differs between the fakes.
type account struct {
	endpoint              string
	placeholder, settings string
	countVMs              func() int
	admits                admitsFunc
	invoice               func() []Rental
	preempt               func() // nil if the cloud has no spot VMs
}

var accounts = map[string]func(*testing.T, Profile, func(guest.Machine) bool) account{
	"aws": startEC2, "digitalocean": startDigitalOcean, "gcp": startGCE, "hetzner": startHetzner,
}

// Types returns the types of provider that have a fake cloud.
func Types() []string { return slices.Sorted(maps.Keys(accounts)) }

func startEC2(t *testing.T, p Profile, listens func(guest.Machine) bool) account {
	t.Helper()
	fake := guest.EC2Where(t, ec2fake.Options{BootTime: startTime, DeleteTime: deleteTime}, listens)
	if p.SoldOut {
		fake.SetZoneError(ec2fake.Region+"a", "InsufficientInstanceCapacity")
	}
	switch p.Late {
	case LateStockout:
		fake.FailNextLaunch("Server.InsufficientInstanceCapacity")
	case LateInternalError:
		fake.FailNextLaunch("Server.InternalError")
	}
	fake.Disrupt(p.UnreachableZone)
	return account{
		endpoint:    fake.URL,
		admits:      admitsOnEC2(fake),
		placeholder: "regions: [CHANGE-ME]",
		settings:    "credentialsFile: " + fake.CredentialsFile + nextSetting + "regions: [" + ec2fake.Region + "]",
		countVMs:    func() int { return len(fake.Instances()) },
		invoice:     func() []Rental { return invoiceOfEC2(fake) },
		preempt: func() {
			for _, vm := range fake.Instances() {
				fake.Interrupt(vm.ID)
			}
		},
	}
}

func startDigitalOcean(t *testing.T, p Profile, listens func(guest.Machine) bool) account {
	t.Helper()
	opts := dofake.Options{BootTime: startTime, DeleteTime: deleteTime, TagDelay: 3 * time.Second}
	fake := guest.DigitalOceanWhere(t, opts, listens)
	fake.SetSoldOut("fra1", p.SoldOut)
	return account{
		endpoint:    fake.URL,
		admits:      fake.Admits,
		placeholder: "credentialsFile: CHANGE-ME",
		settings:    "credentialsFile: " + fake.TokenFile,
		countVMs:    func() int { return len(fake.Droplets()) },
		invoice:     func() []Rental { return invoiceOfDigitalOcean(fake) },
	}
}

// sellOutFirstZone takes the capacity of the zone that gets the first insert. The names of the VMs are random and
// choose their zones, so a fixed zone might get none.
func sellOutFirstZone(fake *gcefake.Server) {
	var first string // the fake calls When with its lock held
	isFirst := func(c gcefake.Call) bool {
		first = cmp.Or(first, c.Zone)
		return c.Zone == first
	}
	for _, zone := range []string{"us-central1-a", "us-central1-b"} {
		fake.FailLate(gcefake.Late{Zone: zone, When: isFirst, Failure: gcefake.Failed("op-stockout", "", zone, "")})
	}
}

func startGCE(t *testing.T, p Profile, listens func(guest.Machine) bool) account {
	t.Helper()
	pace := gcefake.Pace{
		Pending: time.Second, Running: 5 * time.Second, ListLag: 10 * time.Second,
		Provisioning: startTime / 2, Staging: startTime / 2,
		Stopping: deleteTime / 2, Deprovisioning: deleteTime / 2,
	}
	fake := guest.GCEWhere(t, gcefake.Options{Pace: pace}, listens)
	if p.SoldOut || p.Late == LateStockout {
		sellOutFirstZone(fake)
	}
	if p.Late == LateInternalError {
		fake.FailLate(gcefake.Late{Times: 1, Failure: gcefake.Failed("op-internal", "", "", "")})
	}
	if p.UnreachableZone != "" {
		fake.Zone(p.UnreachableZone).CutOff()
	}
	return account{
		endpoint:    fake.URL,
		admits:      admitsOnGCE(fake),
		placeholder: "project: CHANGE-ME",
		settings:    "insecureNoAuthentication: true" + nextSetting + "project: " + gcefake.CapturedProject,
		countVMs:    func() int { return len(fake.Instances()) },
		invoice:     func() []Rental { return invoiceOfGCE(fake) },
		preempt: func() {
			for _, vm := range fake.Instances() {
				fake.Instance(gcefake.Place{Zone: path.Base(vm.GetZone()), Name: vm.GetName()}).Preempt()
			}
		},
	}
}

// startHetzner follows the API's reference, by which a deleted server is gone at once. Only its address and its
// firewall take time.
func startHetzner(t *testing.T, p Profile, listens func(guest.Machine) bool) account {
	t.Helper()
	opts := hcloudfake.Options{BootTime: startTime, DetachTime: deleteTime, LocksWhileBooting: true}
	fake := guest.HetznerWhere(t, opts, listens)
	fake.SetSoldOut("fsn1", p.SoldOut)
	switch p.Late {
	case LateStockout:
		fake.FailNext(hcloudfake.Failure{Code: "resource_unavailable", Message: "no host has room", Remove: true})
	case LateInternalError:
		fake.FailNext(hcloudfake.Failure{Code: "unknown_error", Message: "the server did not start", AtStart: true})
	}
	isOther := func(resource string) bool { return !strings.HasPrefix(resource, "server ") }
	return account{
		endpoint:    fake.URL,
		admits:      fake.Admits,
		placeholder: "credentialsFile: CHANGE-ME",
		settings:    "credentialsFile: " + fake.TokenFile,
		countVMs:    func() int { return len(slices.DeleteFunc(fake.Resources(), isOther)) },
		invoice:     func() []Rental { return invoiceOfHetzner(fake) },
	}
}
