// Package toy is the example provider of docs/internals/adding-a-provider.md. An instance is a
// symbolic link whose target is a JSON record. It runs no proxy.
package toy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// Type is the provider's type in the providers file.
const Type = "toy"

// Config is the toy block of the providers file.
type Config struct {
	// Dir is an existing directory that holds one link per instance. Required.
	Dir string `json:"dir"`
	// SourceRange is the CIDR that the firewall admits, or auto for this machine. Default: no firewall.
	SourceRange string `json:"sourceRange"`
}

// Provider stores instances as links in a directory. It holds no instance state.
type Provider struct {
	installation, dir string
	reporter          providerkit.Reporter
	// open is the only access to the backend. Tests replace it.
	open func(ctx context.Context, dir string) (*os.Root, error)

	ranges *providers.SourceRanges // nil without a firewall
	// firewallMu is held from reading the ranges until they are written, so that a slow Create
	// cannot restore an address that SyncFirewall has just removed.
	firewallMu sync.Mutex
}

// New validates cfg and returns a provider. It does not access the directory.
func New(_ context.Context, name, installation string, cfg Config) (*Provider, error) {
	if cfg.Dir == "" {
		return nil, errors.New(`dir: "" must name a folder`)
	}
	reporter := providerkit.Reporter{Type: Type, Name: name}
	p := &Provider{installation: installation, dir: cfg.Dir, reporter: reporter, open: open}
	if cfg.SourceRange != "" {
		ranges, err := providers.ParseSourceRanges([]string{cfg.SourceRange})
		if err != nil {
			return nil, fmt.Errorf("sourceRange: %q is not a CIDR, such as 203.0.113.0/24, or auto", cfg.SourceRange)
		}
		p.ranges = ranges
	}
	return p, nil
}

// Profile describes how this provider implements the contract.
func (*Provider) Profile() providers.Profile {
	return providers.Profile{
		Readiness: providers.ReadinessImmediate, CreateReturn: providers.CreateBlocking,
		DeleteReturn: providers.DeleteWaits, IPSource: providers.IPAssignedAtCreate,
		GCMark: providers.MarkWrittenMetadata, CreatedAt: providers.CreatedAtWritten,
		ListPartial: providers.ListFailWhole, Quota: providers.QuotaDetected,
		NotFound: providers.NotFoundErrorCode, PrimaryKey: providers.KeyName,
		ProvisioningState: providers.ProvisioningCreateBlocks, AsyncOps: providers.AsyncNone,
		SecondaryResources: providers.SecondaryNone, Credentials: providers.CredentialsNone,
		ClientKind: providers.ClientSystem, Timeouts: providers.TimeoutsCtxOnly,
		Logging: providers.LoggingOutcomeOnly, ChildSpans: providers.SpansNone, BackendTest: providers.TestUnit,
	}
}

// classify returns the class of err; unknown errors are Transient.
func classify(err error) providers.Class {
	class, known := providerkit.ExplicitClass(err)
	switch {
	case known:
		return class
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return providers.ErrQuotaExceeded
	case errors.Is(err, syscall.ENAMETOOLONG): // the record does not fit in a link
		return providers.ErrPermanent
	}
	return providers.ErrTransient
}

// open opens dir unless ctx is done. Later system calls cannot be cancelled.
func open(ctx context.Context, dir string) (*os.Root, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return os.OpenRoot(dir)
}

// withRoot runs do in the directory, logs the outcome and classifies any error.
func (p *Provider) withRoot(ctx context.Context, op, id string, do func(*os.Root) error) error {
	root, err := p.open(ctx, p.dir)
	if err == nil {
		defer func() { _ = root.Close() }()
		err = do(root)
	}
	if err != nil {
		return p.reporter.Fail(ctx, classify(err), op, id, err)
	}
	p.reporter.Success(ctx, op, id)
	return nil
}

const idPrefix = "toy/"

// parseID returns the instance name in id.
func parseID(id string) (string, error) {
	parts, err := providerkit.ParseID(idPrefix+"<name>", id)
	if err != nil {
		return "", err
	}
	return parts[0], nil
}

// record is the target of a link. Creating a link is atomic, so a crash cannot leave a partial
// or unmarked instance.
type record struct {
	Managed  string             `json:"managed"`
	Instance providers.Instance `json:"instance"`
}

// newRecord encodes the record for req. Labels and user-data are ignored.
func newRecord(id string, req providers.CreateRequest) (string, error) {
	text, err := json.Marshal(record{Managed: providers.MarkManagedYes, Instance: providers.Instance{
		ID: id, IP: "127.0.0.1", State: providers.StateRunning, CreatedAt: time.Now().UTC(),
		UID: req.UID, Installation: req.Installation, Owner: req.Owner, SpecMark: req.SpecMark,
	}})
	return string(text), err
}

// read returns the record for id. The directory is already open, so a missing link means a
// deleted instance rather than an unmounted disk.
func read(root *os.Root, id string) (r record, _ error) {
	name, err := parseID(id)
	if err != nil {
		return r, err
	}
	text, err := root.Readlink(name)
	if errors.Is(err, fs.ErrNotExist) {
		return r, providerkit.WithClass(providers.ErrNotFound, err)
	}
	if err == nil && json.Unmarshal([]byte(text), &r) != nil {
		err = providerkit.Permanentf("link %s holds no record", name)
	}
	return r, err
}

// Create creates the link, or verifies the owner of an existing one.
func (p *Provider) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	id := idPrefix + req.Name
	return id, p.withRoot(ctx, providers.OpCreate, id, func(root *os.Root) error {
		name, err := parseID(id)
		if err != nil {
			return err
		}
		text, err := newRecord(id, req)
		if err != nil {
			return err
		}
		if err := p.writeFirewall(root); err != nil {
			return err
		}
		if err := root.Symlink(text, name); !errors.Is(err, fs.ErrExist) {
			return err
		}
		return checkOwner(root, id, req)
	})
}

// checkOwner verifies that an existing link belongs to req.
func checkOwner(root *os.Root, id string, req providers.CreateRequest) error {
	r, err := read(root, id)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return providerkit.Transientf("the conflicting link has just been removed")
	case err != nil:
		return err
	}
	var found providers.Holder
	managed := r.Managed == providers.MarkManagedYes
	if managed {
		found = providers.Holder{UID: r.Instance.UID, Installation: r.Instance.Installation}
	}
	return providerkit.CheckOwner(req, found, managed)
}

// Get reads the link.
func (p *Provider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	var r record
	err := p.withRoot(ctx, providers.OpGet, id, func(root *os.Root) (err error) {
		r, err = read(root, id)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &r.Instance, nil
}

// Delete removes the link.
func (p *Provider) Delete(ctx context.Context, id string) error {
	return p.withRoot(ctx, providers.OpDelete, id, func(root *os.Root) error {
		name, err := parseID(id)
		if err == nil {
			err = root.Remove(name)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// ListByTag returns the instances that Inventory finds.
func (p *Provider) ListByTag(ctx context.Context) ([]providers.Instance, error) {
	inventory, err := p.Inventory(ctx)
	return inventory.Instances, err
}

// Inventory lists the installation's links, and names unreadable ones in Omitted.
func (p *Provider) Inventory(ctx context.Context) (all providers.Inventory, _ error) {
	err := p.withRoot(ctx, providers.OpList, "", func(root *os.Root) error {
		entries, err := fs.ReadDir(root.FS(), ".")
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), firewallSuffix) {
				continue
			}
			r, err := read(root, idPrefix+e.Name())
			switch {
			case err != nil && classify(err) != providers.ErrNotFound:
				all.Omitted = append(all.Omitted, e.Name())
			case r.Managed == providers.MarkManagedYes && r.Instance.Installation == p.installation:
				all.Instances = append(all.Instances, r.Instance)
			}
		}
		return err
	})
	return all, err
}

// Check reports whether the directory can be opened.
func (p *Provider) Check(ctx context.Context) []providers.TargetStatus {
	status := providers.TargetStatus{Target: p.dir, Ready: true, Reason: providers.ReasonReachable}
	if err := p.withRoot(ctx, "check", "", func(*os.Root) error { return nil }); err != nil {
		status.Ready, status.Reason, status.Message = false, providers.ReasonUnreachable, err.Error()
	}
	return []providers.TargetStatus{status}
}
