package local

import (
	"encoding/json"
	"fmt"
	"math"
	"net/netip"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// recordVersion is the only record format that this release reads and writes.
const recordVersion = 1

// record is the content of record.json. It never holds cloud-init data. It is stored: add
// fields, never rename or retype them.
type record struct {
	Version int    `json:"version"`
	Name    string `json:"name"`
	// Marks is the only copy of the UID, installation, owner and spec, keyed by providers.Mark*.
	Marks     map[string]string   `json:"marks"`
	Labels    map[string]string   `json:"labels,omitempty"`
	Placement providers.Placement `json:"placement"`
	Address   netip.Addr          `json:"address"`
	Port      int                 `json:"port"`
	Attempt   int                 `json:"attempt"`
	CreatedAt time.Time           `json:"createdAt"`
	// StartingAt is the time of the latest start attempt. A resumed Create updates it.
	StartingAt time.Time `json:"startingAt"`
}

func newRecord(req providers.CreateRequest, now time.Time) record {
	return record{
		Version: recordVersion,
		Name:    req.Name,
		Marks: map[string]string{
			providers.MarkManaged:      providers.MarkManagedYes,
			providers.MarkUID:          req.UID,
			providers.MarkInstallation: req.Installation,
			providers.MarkOwner:        req.Owner,
			providers.MarkSpec:         req.SpecMark,
		},
		Labels:    req.Labels,
		Placement: req.Placement,
		Port:      req.Port,
		Attempt:   req.Attempt,
		CreatedAt: now.UTC(),
	}
}

func (r record) uid() string          { return r.Marks[providers.MarkUID] }
func (r record) installation() string { return r.Marks[providers.MarkInstallation] }
func (r record) managed() bool        { return r.Marks[providers.MarkManaged] == providers.MarkManagedYes }

func (r record) endpoint() netip.AddrPort {
	return netip.AddrPortFrom(r.Address, uint16(r.Port)) //nolint:gosec // checked: 1 to 65535
}

// checkOwner returns an error unless r belongs to the requesting Proxy.
func (r record) checkOwner(req providers.CreateRequest) error {
	return providerkit.CheckOwner(req, providers.Holder{UID: r.uid(), Installation: r.installation()}, r.managed())
}

// instance converts r to an Instance without state or address.
func (r record) instance() providers.Instance {
	return providers.Instance{
		ID:           formatID(r.Name),
		UID:          r.uid(),
		Installation: r.installation(),
		Owner:        r.Marks[providers.MarkOwner],
		SpecMark:     r.Marks[providers.MarkSpec],
		CreatedAt:    r.CreatedAt,
	}
}

// parseRecord decodes and validates the record of the named instance.
func parseRecord(name string, data []byte) (record, error) {
	var r record
	if err := json.Unmarshal(data, &r); err != nil {
		return record{}, err
	}
	switch {
	case r.Version != recordVersion:
		return record{}, fmt.Errorf("version: %d is not supported; expected %d", r.Version, recordVersion)
	case r.Name != name:
		return record{}, fmt.Errorf("name: %q does not match the directory %q", r.Name, name)
	case !r.Address.IsValid() || !loopback.Contains(r.Address):
		return record{}, fmt.Errorf("address: %q is not within %s", r.Address, loopback)
	case r.Port < 1 || r.Port > math.MaxUint16:
		return record{}, fmt.Errorf("port: %d is out of range", r.Port)
	}
	return r, nil
}

func encodeRecord(r record) ([]byte, error) { return json.MarshalIndent(r, "", "  ") }
