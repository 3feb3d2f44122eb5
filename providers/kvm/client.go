package kvm

import (
	"io"

	"github.com/digitalocean/go-libvirt"
)

// rpcClient implements api by passing every call through invoke. See Provider.client.
type rpcClient struct {
	invoke func(rpc string, fn func(api) error) error
}

// invokeValue runs an RPC that returns a value. The value goes through a channel because fn may
// still be running after a cancelled caller has returned.
func invokeValue[T any](c rpcClient, rpc string, fn func(api) (T, error)) (T, error) {
	results := make(chan T, 1)
	err := c.invoke(rpc, func(a api) error {
		value, err := fn(a)
		if err == nil {
			results <- value
		}
		return err
	})
	var value T
	if err == nil {
		value = <-results
	}
	return value, err
}

type domainList struct {
	items []libvirt.Domain
	count uint32
}

func (c rpcClient) ConnectListAllDomains(need int32, flags libvirt.ConnectListAllDomainsFlags) (
	[]libvirt.Domain, uint32, error,
) {
	d, err := invokeValue(c, "ConnectListAllDomains", func(a api) (d domainList, err error) {
		d.items, d.count, err = a.ConnectListAllDomains(need, flags)
		return d, err
	})
	return d.items, d.count, err
}

func (c rpcClient) DomainLookupByName(name string) (libvirt.Domain, error) {
	return invokeValue(c, "DomainLookupByName", func(a api) (libvirt.Domain, error) { return a.DomainLookupByName(name) })
}

func (c rpcClient) DomainGetXMLDesc(dom libvirt.Domain, flags libvirt.DomainXMLFlags) (string, error) {
	return invokeValue(c, "DomainGetXMLDesc", func(a api) (string, error) { return a.DomainGetXMLDesc(dom, flags) })
}

func (c rpcClient) DomainGetState(dom libvirt.Domain, flags uint32) (state, reason int32, err error) {
	pair, err := invokeValue(c, "DomainGetState", func(a api) (pair [2]int32, err error) {
		pair[0], pair[1], err = a.DomainGetState(dom, flags)
		return pair, err
	})
	return pair[0], pair[1], err
}

func (c rpcClient) DomainDefineXMLFlags(xml string, flags libvirt.DomainDefineFlags) (libvirt.Domain, error) {
	return invokeValue(c, "DomainDefineXMLFlags", func(a api) (libvirt.Domain, error) {
		return a.DomainDefineXMLFlags(xml, flags)
	})
}

func (c rpcClient) DomainCreate(dom libvirt.Domain) error {
	return c.invoke(rpcStart, func(a api) error { return a.DomainCreate(dom) })
}

func (c rpcClient) DomainSetMetadata( //nolint:revive // libvirt's signature
	dom libvirt.Domain, kind int32, metadata, key, uri libvirt.OptString, flags libvirt.DomainModificationImpact,
) error {
	return c.invoke("DomainSetMetadata", func(a api) error {
		return a.DomainSetMetadata(dom, kind, metadata, key, uri, flags)
	})
}

func (c rpcClient) DomainDestroyFlags(dom libvirt.Domain, flags libvirt.DomainDestroyFlagsValues) error {
	return c.invoke("DomainDestroyFlags", func(a api) error { return a.DomainDestroyFlags(dom, flags) })
}

func (c rpcClient) DomainUndefineFlags(dom libvirt.Domain, flags libvirt.DomainUndefineFlagsValues) error {
	return c.invoke("DomainUndefineFlags", func(a api) error { return a.DomainUndefineFlags(dom, flags) })
}

func (c rpcClient) DomainInterfaceAddresses(dom libvirt.Domain, source, flags uint32) (
	[]libvirt.DomainInterface, error,
) {
	return invokeValue(c, "DomainInterfaceAddresses", func(a api) ([]libvirt.DomainInterface, error) {
		return a.DomainInterfaceAddresses(dom, source, flags)
	})
}

func (c rpcClient) StoragePoolLookupByName(name string) (libvirt.StoragePool, error) {
	return invokeValue(c, "StoragePoolLookupByName", func(a api) (libvirt.StoragePool, error) {
		return a.StoragePoolLookupByName(name)
	})
}

type poolInfo struct {
	state                           uint8
	capacity, allocation, available uint64
}

func (c rpcClient) StoragePoolGetInfo(pool libvirt.StoragePool) (
	state uint8, capacity, allocation, available uint64, err error,
) {
	i, err := invokeValue(c, "StoragePoolGetInfo", func(a api) (i poolInfo, err error) {
		i.state, i.capacity, i.allocation, i.available, err = a.StoragePoolGetInfo(pool)
		return i, err
	})
	return i.state, i.capacity, i.allocation, i.available, err
}

func (c rpcClient) StoragePoolRefresh(pool libvirt.StoragePool, flags uint32) error {
	return c.invoke("StoragePoolRefresh", func(a api) error { return a.StoragePoolRefresh(pool, flags) })
}

type volumeList struct {
	items []libvirt.StorageVol
	count uint32
}

func (c rpcClient) StoragePoolListAllVolumes(pool libvirt.StoragePool, need int32, flags uint32) (
	[]libvirt.StorageVol, uint32, error,
) {
	v, err := invokeValue(c, "StoragePoolListAllVolumes", func(a api) (v volumeList, err error) {
		v.items, v.count, err = a.StoragePoolListAllVolumes(pool, need, flags)
		return v, err
	})
	return v.items, v.count, err
}

func (c rpcClient) StorageVolLookupByName(pool libvirt.StoragePool, name string) (libvirt.StorageVol, error) {
	return invokeValue(c, "StorageVolLookupByName", func(a api) (libvirt.StorageVol, error) {
		return a.StorageVolLookupByName(pool, name)
	})
}

func (c rpcClient) StorageVolCreateXML(pool libvirt.StoragePool, xml string, flags libvirt.StorageVolCreateFlags) (
	libvirt.StorageVol, error,
) {
	return invokeValue(c, "StorageVolCreateXML", func(a api) (libvirt.StorageVol, error) {
		return a.StorageVolCreateXML(pool, xml, flags)
	})
}

func (c rpcClient) StorageVolDelete(vol libvirt.StorageVol, flags libvirt.StorageVolDeleteFlags) error {
	return c.invoke("StorageVolDelete", func(a api) error { return a.StorageVolDelete(vol, flags) })
}

type volumeInfo struct {
	kind                 int8
	capacity, allocation uint64
}

func (c rpcClient) StorageVolGetInfoFlags(vol libvirt.StorageVol, flags uint32) (
	kind int8, capacity, allocation uint64, err error,
) {
	i, err := invokeValue(c, "StorageVolGetInfoFlags", func(a api) (i volumeInfo, err error) {
		i.kind, i.capacity, i.allocation, err = a.StorageVolGetInfoFlags(vol, flags)
		return i, err
	})
	return i.kind, i.capacity, i.allocation, err
}

func (c rpcClient) StorageVolGetXMLDesc(vol libvirt.StorageVol, flags uint32) (string, error) {
	return invokeValue(c, "StorageVolGetXMLDesc", func(a api) (string, error) {
		return a.StorageVolGetXMLDesc(vol, flags)
	})
}

func (c rpcClient) StorageVolGetPath(vol libvirt.StorageVol) (string, error) {
	return invokeValue(c, "StorageVolGetPath", func(a api) (string, error) { return a.StorageVolGetPath(vol) })
}

func (c rpcClient) StorageVolUpload(
	vol libvirt.StorageVol, from io.Reader, offset, length uint64, flags libvirt.StorageVolUploadFlags,
) error {
	return c.invoke(rpcUpload, func(a api) error { return a.StorageVolUpload(vol, from, offset, length, flags) })
}

func (c rpcClient) StorageVolDownload(
	vol libvirt.StorageVol, to io.Writer, offset, length uint64, flags libvirt.StorageVolDownloadFlags,
) error {
	return c.invoke(rpcDownload, func(a api) error { return a.StorageVolDownload(vol, to, offset, length, flags) })
}

func (c rpcClient) ConnectGetLibVersion() (uint64, error) {
	return invokeValue(c, "ConnectGetLibVersion", func(a api) (uint64, error) { return a.ConnectGetLibVersion() })
}

func (c rpcClient) ConnectGetVersion() (uint64, error) {
	return invokeValue(c, "ConnectGetVersion", func(a api) (uint64, error) { return a.ConnectGetVersion() })
}

func (c rpcClient) ConnectGetDomainCapabilities(
	emulator, arch, machine, virttype libvirt.OptString, flags libvirt.ConnectGetDomainCapabilitiesFlags,
) (string, error) {
	return invokeValue(c, "ConnectGetDomainCapabilities", func(a api) (string, error) {
		return a.ConnectGetDomainCapabilities(emulator, arch, machine, virttype, flags)
	})
}

type nodeInfo struct {
	model                                     [32]int8
	memory                                    uint64
	cpus, mhz, nodes, sockets, cores, threads int32
}

func (c rpcClient) NodeGetInfo() (
	model [32]int8, memory uint64, cpus, mhz, nodes, sockets, cores, threads int32, err error,
) {
	n, err := invokeValue(c, "NodeGetInfo", func(a api) (n nodeInfo, err error) {
		n.model, n.memory, n.cpus, n.mhz, n.nodes, n.sockets, n.cores, n.threads, err = a.NodeGetInfo()
		return n, err
	})
	return n.model, n.memory, n.cpus, n.mhz, n.nodes, n.sockets, n.cores, n.threads, err
}

type memoryStats struct {
	params []libvirt.NodeGetMemoryStats
	count  int32
}

func (c rpcClient) NodeGetMemoryStats(nparams, cell int32, flags uint32) ([]libvirt.NodeGetMemoryStats, int32, error) {
	m, err := invokeValue(c, "NodeGetMemoryStats", func(a api) (m memoryStats, err error) {
		m.params, m.count, err = a.NodeGetMemoryStats(nparams, cell, flags)
		return m, err
	})
	return m.params, m.count, err
}

func (c rpcClient) NodeGetFreeMemory() (uint64, error) {
	return invokeValue(c, "NodeGetFreeMemory", func(a api) (uint64, error) { return a.NodeGetFreeMemory() })
}

func (c rpcClient) NetworkLookupByName(name string) (libvirt.Network, error) {
	return invokeValue(c, "NetworkLookupByName", func(a api) (libvirt.Network, error) {
		return a.NetworkLookupByName(name)
	})
}

func (c rpcClient) NetworkIsActive(network libvirt.Network) (int32, error) {
	return invokeValue(c, "NetworkIsActive", func(a api) (int32, error) { return a.NetworkIsActive(network) })
}

type leaseList struct {
	items []libvirt.NetworkDhcpLease
	count uint32
}

func (c rpcClient) NetworkGetDhcpLeases(network libvirt.Network, mac libvirt.OptString, need int32, flags uint32) (
	[]libvirt.NetworkDhcpLease, uint32, error,
) {
	l, err := invokeValue(c, "NetworkGetDhcpLeases", func(a api) (l leaseList, err error) {
		l.items, l.count, err = a.NetworkGetDhcpLeases(network, mac, need, flags)
		return l, err
	})
	return l.items, l.count, err
}
