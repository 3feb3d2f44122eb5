package worker

import (
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/provider/price"
	"github.com/egressfleet/egressfleet/providers"
)

// providerList returns the loaded providers for the API, or false if there is no providers file.
func (p *process) providerList() (v1.ProviderList, bool) {
	if p.providers == nil {
		return v1.ProviderList{}, false
	}
	status := p.providers.Status()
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
		list.Items = append(list.Items, v1.Provider{
			Name: info.Name, Type: info.Type, Profile: profileAxes(info.Profile), LoadedAt: info.BuiltAt.UTC(),
			Prices: p.statedPrices(info.Name),
		})
	}
	return list, true
}

// statedPrices returns the prices that need no call to the provider's backend, or nil.
func (p *process) statedPrices(name string) *v1.ProviderPrices {
	provider, release, ok := p.providers.Lookup(name)
	if !ok {
		return nil
	}
	defer release()
	return price.Stated(provider).API()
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
