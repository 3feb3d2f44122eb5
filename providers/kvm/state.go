package kvm

import (
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/egressfleet/egressfleet/providers"
)

// startWindow is the age at which an unfinished Create counts as abandoned. It is about twice
// the create timeout.
const startWindow = 10 * time.Minute

// domainStatus holds the inputs that determine an instance's state.
type domainStatus struct {
	state, reason int32
	marks         marks
	now           time.Time
}

// instanceStatus is a provider state and the reason for it.
type instanceStatus struct {
	state   providers.State
	reason  string
	running bool // the caller downgrades Running to Provisioning if there is no address
}

// toInstanceStatus maps libvirt's state and reason to a provider state. Unknown values are
// Stopped.
func (s domainStatus) toInstanceStatus() instanceStatus {
	switch libvirt.DomainState(s.state) {
	case libvirt.DomainNostate:
		return instanceStatus{state: providers.StateProvisioning, reason: "libvirt reports no state yet"}
	case libvirt.DomainRunning, libvirt.DomainBlocked:
		return instanceStatus{state: providers.StateRunning, running: true}
	case libvirt.DomainPaused:
		return s.paused()
	case libvirt.DomainShutdown:
		return stopped("the guest is shutting down")
	case libvirt.DomainShutoff:
		return s.shutoff()
	case libvirt.DomainCrashed:
		return stopped("the guest has crashed")
	case libvirt.DomainPmsuspended:
		return stopped("the guest has suspended itself")
	default:
		return stopped("unknown libvirt state: " + formatState(s.state, s.reason))
	}
}

func stopped(reason string) instanceStatus {
	return instanceStatus{state: providers.StateStopped, reason: reason}
}

// paused distinguishes temporary pauses from those that libvirt will not resume.
func (s domainStatus) paused() instanceStatus {
	switch libvirt.DomainPausedReason(s.reason) {
	case libvirt.DomainPausedStartingUp:
		return instanceStatus{state: providers.StateProvisioning, reason: "the domain is being started"}
	case libvirt.DomainPausedMigration, libvirt.DomainPausedDump, libvirt.DomainPausedSnapshot,
		libvirt.DomainPausedPostcopy:
		return instanceStatus{state: providers.StateProvisioning, reason: "paused for a migration, dump or snapshot"}
	case libvirt.DomainPausedIoerror:
		return stopped("paused by an I/O error: the pool or the disk of the host may be full")
	case libvirt.DomainPausedUser:
		return stopped("paused by an administrator")
	case libvirt.DomainPausedWatchdog:
		return stopped("paused by its watchdog")
	case libvirt.DomainPausedCrashed:
		return stopped("paused: the guest has crashed")
	case libvirt.DomainPausedShuttingDown:
		return stopped("the guest is shutting down")
	default:
		return stopped("paused: " + formatState(s.state, s.reason))
	}
}

func (s domainStatus) shutoff() instanceStatus {
	switch libvirt.DomainShutoffReason(s.reason) {
	case libvirt.DomainShutoffUnknown:
		return s.shutoffUnknown()
	case libvirt.DomainShutoffShutdown:
		return stopped("the guest has shut down")
	case libvirt.DomainShutoffDestroyed:
		return stopped("powered off by an administrator")
	case libvirt.DomainShutoffCrashed:
		return stopped("the QEMU process exited")
	case libvirt.DomainShutoffMigrated:
		return stopped("migrated to another host by an administrator")
	case libvirt.DomainShutoffSaved:
		return stopped("suspended with memory saved to disk")
	case libvirt.DomainShutoffFailed:
		return stopped("the domain failed to start")
	case libvirt.DomainShutoffFromSnapshot:
		return stopped("reverted to a snapshot by an administrator")
	case libvirt.DomainShutoffDaemon:
		return stopped("shut off during a libvirtd restart")
	default:
		return stopped("shut off: " + formatState(s.state, s.reason))
	}
}

// shutoffUnknown uses the phase mark, because libvirt reports the same reason for a domain that
// never started and one that ran before libvirtd restarted.
func (s domainStatus) shutoffUnknown() instanceStatus {
	switch since := s.marks.startingSince(); {
	case s.marks.Phase != phaseStarting:
		return stopped("shut off for an unknown reason")
	case !since.IsZero() && s.now.Sub(since) >= startWindow:
		return stopped("the domain was defined but never started")
	}
	return instanceStatus{state: providers.StateProvisioning, reason: "the domain is defined but not started yet"}
}
