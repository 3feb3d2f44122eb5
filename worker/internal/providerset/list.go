package providerset

import (
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// List returns the loaded providers for the API.
func (s *Set) List() v1.ProviderList {
	status := s.Status()
	list := v1.ProviderList{
		Configuration: v1.ProviderConfiguration{
			State: v1.ConfigurationLoaded, File: status.File, LoadedAt: status.LoadedAt.UTC(),
			Error: status.Fault, Since: status.Since.UTC(),
		},
		Items: []v1.Provider{},
	}
	switch {
	case status.LoadedAt.IsZero():
		list.Configuration.State = v1.ConfigurationFailed
	case status.Fault != "":
		list.Configuration.State = v1.ConfigurationRetained
	}
	for _, info := range status.Providers {
		item := v1.Provider{
			Name: info.Name, Type: info.Type, Profile: profileAxes(info.Profile), LoadedAt: info.BuiltAt.UTC(),
		}
		if provider, release, ok := s.Lookup(info.Name); ok {
			item.Prices = price.Stated(provider).API() // which needs no call to the backend
			item.MaxInstances = ceiling.Of(provider)
			item.BillingIncrement = price.StepOf(provider)
			release()
		}
		list.Items = append(list.Items, item)
	}
	return list
}

// profileAxes returns the profile's non-empty choices by axis name.
func profileAxes(p providers.Profile) map[string]string {
	all := map[string]string{}
	for _, axis := range p.Axes() {
		if axis.Choice != "" {
			all[axis.Name] = axis.Choice
		}
	}
	return all
}
