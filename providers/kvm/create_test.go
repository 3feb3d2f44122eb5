package kvm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
)

// disconnectAfter lets n RPCs succeed and fails the rest with ConnectionLost.
func (f *fixture) disconnectAfter(n int) (undo func(), calls *int) {
	count := 0
	return f.intercept(func(string, string) error {
		if count++; count > n {
			return &conn.Error{Host: "a", Stage: conn.StageRPC, Reason: conn.ConnectionLost, Err: libvirt.ErrInterrupted}
		}
		return nil
	}), &count
}

func TestCreate_ResumesAfterInterruptionAtAnyRPC(t *testing.T) {
	t.Parallel()
	for n, completed := 0, false; !completed; n++ {
		f := newFixture("a")
		p := f.open(t)
		req := request(fmt.Sprintf("cut-%d", n))
		undo, _ := f.disconnectAfter(n)
		_, err := p.Create(t.Context(), req)
		undo()
		if completed = err == nil; !completed {
			require.ErrorIs(t, err, providers.ErrTransient, "after %d calls", n)
		}
		id, err := p.Create(t.Context(), req)
		require.NoError(t, err, "after %d calls", n)
		found, err := p.Get(t.Context(), id)
		require.NoError(t, err)
		require.Equal(t, providers.StateRunning, found.State, "after %d calls", n)
		require.Len(t, f.resources(req.UID), 4, "marks, disk, seed, domain")
		require.Equal(t, "#cloud-config\n", string(f.userData(t, id)))
		require.NoError(t, p.Delete(t.Context(), id))
		require.Empty(t, f.resources(req.UID), "after %d calls", n)
	}
}

func TestCreate_InterruptedResourcesAreListedAndDeletable(t *testing.T) {
	t.Parallel()
	for n, completed := 0, false; !completed; n++ {
		f := newFixture("a")
		p := f.open(t)
		req := request(fmt.Sprintf("cut-%d", n))
		undo, _ := f.disconnectAfter(n)
		_, err := p.Create(t.Context(), req)
		undo()
		completed = err == nil
		f.hosts["a"].ageVolumes(time.Hour)
		inventory, err := p.Inventory(t.Context())
		require.NoError(t, err)
		require.Equal(t, len(f.resources(req.UID)) > 0, len(inventory.Instances)+len(inventory.Leftovers) > 0,
			"after %d calls", n)
		for _, i := range inventory.Instances {
			require.Equal(t, req.UID, i.UID)
			require.NoError(t, p.Delete(t.Context(), i.ID))
		}
		for _, leftover := range inventory.Leftovers {
			require.Equal(t, providers.Leftover{
				ID: formatID("a", req.Name), Kind: "volume", UID: req.UID, Installation: installation, Owner: req.Owner,
				CreatedAt: leftover.CreatedAt,
			}, leftover)
			require.False(t, leftover.CreatedAt.IsZero())
			require.NoError(t, p.Delete(t.Context(), leftover.ID))
		}
		require.Empty(t, f.resources(req.UID), "after %d calls", n)
	}
}

func TestDelete_ResumesAfterInterruptionAtAnyRPC(t *testing.T) {
	t.Parallel()
	for n, completed := 0, false; !completed; n++ {
		f := newFixture("a")
		p := f.open(t)
		req := request(fmt.Sprintf("cut-%d", n))
		id, err := p.Create(t.Context(), req)
		require.NoError(t, err)
		undo, _ := f.disconnectAfter(n)
		err = p.Delete(t.Context(), id)
		undo()
		if completed = err == nil; !completed {
			require.ErrorIs(t, err, providers.ErrTransient)
		}
		f.hosts["a"].ageVolumes(time.Hour)
		inventory, err := p.Inventory(t.Context())
		require.NoError(t, err)
		require.Equal(t, len(f.resources(req.UID)) > 0, len(inventory.Instances)+len(inventory.Leftovers) > 0,
			"after %d calls", n)
		require.NoError(t, p.Delete(t.Context(), id))
		require.Empty(t, f.resources(req.UID), "after %d calls", n)
	}
}

func TestCreate_RollsBackOnQuotaOrPermanentError(t *testing.T) {
	t.Parallel()
	failRPC := func(rpc string, err error) func(*fakeLink) {
		return func(h *fakeLink) {
			h.intercept(func(called, subject string) error {
				if called == rpc && !strings.HasSuffix(subject, marksSuffix) {
					return err
				}
				return nil
			})
		}
	}
	full := virError(libvirt.ErrSystemError, "cannot allocate 1 bytes in file '/x': No space left on device")
	for name, c := range map[string]struct {
		inject   func(*fakeLink)
		class    providers.Class
		wantText string
		created  bool // a volume is created before the failure
	}{
		"no memory": {
			func(h *fakeLink) { h.memoryFree = 700 * mib }, providers.ErrQuotaExceeded, "700 MiB of memory", false,
		},
		"a full pool": {
			func(h *fakeLink) { h.poolFree = 100 * mib }, providers.ErrQuotaExceeded, "100 MiB free", false,
		},
		"a full disk":        {failRPC("StorageVolCreateXML", full), providers.ErrQuotaExceeded, "No space left", true},
		"full during upload": {failRPC("StorageVolUpload", full), providers.ErrQuotaExceeded, "No space left", true},
		"QEMU out of memory": {
			failRPC("DomainCreate", virError(libvirt.ErrInternalError, "qemu: Cannot allocate memory")),
			providers.ErrQuotaExceeded, "Cannot allocate", true,
		},
		"no bridge": {
			failRPC("DomainCreate", virError(libvirt.ErrSystemError, "Cannot get interface MTU on 'br': No such device")),
			providers.ErrPermanent, "No such device", true,
		},
		"unsupported domain": {
			failRPC("DomainDefineXMLFlags", virError(libvirt.ErrConfigUnsupported, "unsupported configuration")),
			providers.ErrPermanent, "unsupported", true,
		},
	} {
		f := newFixture("a")
		c.inject(f.hosts["a"])
		req := request("without-room")
		_, err := f.open(t).Create(t.Context(), req)
		require.ErrorIs(t, err, c.class, name)
		require.ErrorContains(t, err, c.wantText, name)
		require.Empty(t, f.resources(req.UID), name)
		created := len(f.hosts["a"].calls("StorageVolCreateXML")) > 0
		require.Equal(t, c.created, created, "%s: volume created before the failure", name)
	}
}

func TestCreate_DetectsTruncatedSeed(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	h, p, req := f.hosts["a"], f.open(t), request("short")
	undo := h.intercept(func(rpc, _ string) error {
		if rpc == rpcUpload {
			h.mu.Lock()
			h.poolFree = 1000 // libvirt truncates the upload without an error
			h.mu.Unlock()
		}
		return nil
	})
	_, err := p.Create(t.Context(), req)
	undo()
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, "failed verification")
	require.Empty(t, f.resources(req.UID))
}

// A used disk would bring back the previous guest's configuration.
func TestCreate_ReusesOnlyUnmodifiedDisk(t *testing.T) {
	t.Parallel()
	image := backing{poolPath + baseImage.Volume(), formatQCOW2}
	for name, c := range map[string]struct {
		image     backing
		size      uint64
		allocated uint64
		reused    bool
	}{
		"unmodified":       {image, 10 << 30, 196 << 10, true},
		"written to":       {image, 10 << 30, 5 << 20, false},
		"another size":     {image, 20 << 30, 196 << 10, false},
		"another image":    {backing{poolPath + "other", formatQCOW2}, 10 << 30, 196 << 10, false},
		"another format":   {backing{image.path, formatRaw}, 10 << 30, 196 << 10, false},
		"no backing image": {backing{}, 10 << 30, 196 << 10, false},
	} {
		f := newFixture("a")
		h, req := f.hosts["a"], request("reused")
		text, err := overlayXML(overlayName(req.Name), c.size, c.image)
		require.NoError(t, err)
		h.putVolume("other", 1)
		v := h.putVolume(overlayName(req.Name), c.size)
		require.NoError(t, v.xml.Unmarshal(text))
		v.xml.Allocation.Value, v.xml.Target.Path = c.allocated, poolPath+overlayName(req.Name)
		_, err = f.open(t).Create(t.Context(), req)
		require.NoError(t, err, name)
		require.Equal(t, c.reused, h.volumes[overlayName(req.Name)] == v, name)
	}
}

func TestCreate_RefreshesStalePool(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	h, p, req := f.hosts["a"], f.open(t), request("stale")
	stale := true
	undo := h.intercept(func(rpc, subject string) error {
		switch {
		case rpc == "StoragePoolRefresh":
			stale = false
		case stale && rpc == "StorageVolCreateXML" && subject == overlayName(req.Name):
			return virError(libvirt.ErrOperationInvalid,
				"Requested operation is not valid: volume target path '/x' already exists")
		}
		return nil
	})
	defer undo()
	_, err := p.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrTransient)
	_, err = p.Create(t.Context(), req)
	require.NoError(t, err)
}

func TestCreate_RejectsDiskSmallerThanImage(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	f.cfg.MachineTypes[smallMachine] = MachineTypeConfig{Memory: "512Mi", Disk: "1Gi"}
	req := request("small")
	_, err := f.open(t).Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "machineTypes.small.disk: 1024 MiB is less than the 2048 MiB")
	require.Empty(t, f.resources(req.UID))
}

// Another worker defines the name between the lookup and the define.
func TestCreate_ResolvesDefineRace(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		uid   string
		class providers.Class
	}{"same owner": {"raced", ""}, "different owner": {"other", providers.ErrPermanent}} {
		f := newFixture("a")
		h, p, req := f.hosts["a"], f.open(t), request("raced")
		var undo func()
		undo = h.intercept(func(rpc, _ string) error {
			if rpc == "DomainDefineXMLFlags" {
				undo()
				first := req
				first.UID = c.uid
				h.defineDomain(t, first, func(meta *marks) { meta.Phase = phaseStarting })
			}
			return nil
		})
		id, err := p.Create(t.Context(), req)
		require.Equal(t, c.class, providers.ClassOf(err), "%s: %v", name, err)
		if c.class == "" {
			found, err := p.Get(t.Context(), id)
			require.NoError(t, err)
			require.Equal(t, providers.StateRunning, found.State)
		}
	}
}

func TestCreate_ValidatesRequestBeforeAnyRPC(t *testing.T) {
	t.Parallel()
	for wantText, mutate := range map[string]func(*providers.CreateRequest){
		`placement.zone: "x" is not configured; use one of: a, b, z`: func(r *providers.CreateRequest) {
			r.Placement.Zone = "x"
		},
		`placement.region: "x" is not configured; use one of: r`: func(r *providers.CreateRequest) {
			r.Placement.Region = "x"
		},
		`no host is both in zone "b" and in region "r"`: func(r *providers.CreateRequest) {
			r.Placement.Zone, r.Placement.Region = "b", "r"
		},
		`placement.machineType: "x" is not configured; use one of: small`: func(r *providers.CreateRequest) {
			r.Placement.MachineType = "x"
		},
		`placement.image: "" is not configured; use one of: debian`: func(r *providers.CreateRequest) {
			r.Placement.Image = ""
		},
		`cloudInit: 4194305 bytes exceeds the limit of 4194304`: func(r *providers.CreateRequest) {
			r.CloudInit = make([]byte, maxCloudInit+1)
		},
		`spec.port: 0 is out of range; use 1 to 65535`: func(r *providers.CreateRequest) { r.Port = 0 },
		`labels: "proxy-operator-uid" is reserved`: func(r *providers.CreateRequest) {
			r.Labels = map[string]string{providers.MarkUID: "x"}
		},
		`uid: "" must be set`:          func(r *providers.CreateRequest) { r.UID = "" },
		`name: "X" is not a DNS label`: func(r *providers.CreateRequest) { r.Name = "X" },
	} {
		f := newFixture("a", "b")
		f.cfg.Hosts[0].Region, f.cfg.Hosts[0].Zone = "r", "z"
		req := request("never")
		mutate(&req)
		_, err := f.open(t).Create(t.Context(), req)
		require.ErrorIs(t, err, providers.ErrPermanent, wantText)
		require.ErrorContains(t, err, wantText)
		require.Empty(t, f.hosts["a"].callLog, wantText)
	}
}

func TestCreate_LateRetryResetsStartWindow(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	h, p, req := f.hosts["a"], f.open(t), request("late")
	id := formatID("a", req.Name)
	h.defineDomain(t, req, func(meta *marks) {
		meta.Phase = phaseStarting
		meta.CreatedAt = time.Now().Add(-time.Hour).Format(time.RFC3339Nano)
		meta.StartingAt = meta.CreatedAt
	})
	currentState := func() providers.State {
		found, err := p.Get(t.Context(), id)
		require.NoError(t, err)
		return found.State
	}
	require.Equal(t, providers.StateStopped, currentState(), "before the retry")
	undo := h.intercept(func(rpc, _ string) error {
		if rpc == rpcStart {
			return virError(libvirt.ErrInternalError, "internal error: try again")
		}
		return nil
	})
	_, err := p.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrTransient)
	require.Equal(t, providers.StateProvisioning, currentState())
	undo()
	again, err := p.Create(t.Context(), req)
	require.NoError(t, err)
	require.Equal(t, id, again)
	require.Equal(t, providers.StateRunning, currentState())
}

// libvirt reports a starting domain as paused, while its disk is already in use.
func TestCreate_ResumesStartingDomain(t *testing.T) {
	t.Parallel()
	f := newFixture("a")
	p := f.open(t)
	id, err := p.Create(t.Context(), request("u"))
	require.NoError(t, err)
	host, d := f.domain(t, id)
	again := request("u")
	meta, err := newMarks(again, defaultPool, time.Now())
	require.NoError(t, err)
	text, err := meta.qualifiedXML()
	require.NoError(t, err)
	f.updateDomain(t, id, func(d *fakeDomain) {
		d.xml.Metadata.XML = text
		d.state, d.reason = int32(libvirt.DomainPaused), int32(libvirt.DomainPausedStartingUp)
	})
	host.volumes[overlayName(d.Name)].xml.Allocation.Value = 5 << 20 // the guest has written already
	before := d.UUID
	same, err := p.Create(t.Context(), again)
	require.NoError(t, err)
	require.Equal(t, id, same)
	_, d = f.domain(t, id)
	require.Equal(t, before, d.UUID)
	found, err := p.Get(t.Context(), id)
	require.NoError(t, err)
	require.Equal(t, providers.StateRunning, found.State)
}
