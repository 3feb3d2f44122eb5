package settings

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/env"
)

// MovedPorts has the ports that stand in for busy ones, by the variable that sets each.
type MovedPorts map[string]int

// Describe returns a line for each port.
func (m MovedPorts) Describe() (lines []string) {
	defaults := defaultPorts()
	for _, p := range defaults.all() {
		if port, isMoved := m[p.Setting]; isMoved {
			lines = append(lines, fmt.Sprintf("using the free port %d for %s, in place of %d", port, p.Name, p.Number))
		}
	}
	return lines
}

func defaultPorts() Ports {
	ports, _ := DevPorts(func(string) string { return "" }) // only a variable can be wrong
	ports.Gateway.Explicit = true
	return ports
}

// FindFreePorts returns a free port for each one that is busy and has its default number. A port that the user has
// chosen stays, because something else probably relies on it.
//
// Two folders often start at the same moment, as from one crontab, and both find the defaults free. The second to open
// its ports then fails, and looks again. Temporal opens its own port seconds later, and one fleet could connect to the
// Temporal of the other. So that port moves whenever the Web UI's does, which is opened with the rest.
func (s *Ports) FindFreePorts(ctx context.Context) (MovedPorts, error) {
	defaults := defaultPorts()
	isBusy := func(p Port) bool { return p.CheckFree(ctx) != nil }
	temporalIsBusy := isBusy(s.UI) || isBusy(s.Temporal)

	moved := MovedPorts{}
	for _, p := range []struct {
		Port
		usual  Port
		isBusy bool
	}{
		{s.Gateway.Port, defaults.Gateway.Port, isBusy(s.Gateway.Port)},
		{s.API, defaults.API, isBusy(s.API)},
		{s.Metrics, defaults.Metrics, isBusy(s.Metrics)},
		{s.Echo, defaults.Echo, isBusy(s.Echo)},
		{s.Temporal, defaults.Temporal, temporalIsBusy},
		{s.UI, defaults.UI, temporalIsBusy},
	} {
		variable := p.usual.Setting
		isChosen := p.Number != p.usual.Number || os.Getenv(variable) != ""
		if !p.isBusy || isChosen {
			continue
		}
		l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.ParseIP(env.Loopback)})
		if err != nil {
			return nil, fmt.Errorf("no port is free for %s: %w", p.Name, err)
		}
		defer l.Close() // only at the end, so that no port is found twice
		moved[variable] = int(netip.MustParseAddrPort(l.Addr().String()).Port())
	}
	return moved, nil
}

// WithPorts returns f as if the variables of moved were set.
func (f Folder) WithPorts(moved MovedPorts) Folder {
	f.Moved = moved
	f.Environ = slices.Clone(f.Environ)
	for variable, setting := range map[string]*int{
		config.EnvGatewayPort:  &f.Gateway.Port,
		config.EnvAPIPort:      &f.API.Port,
		config.EnvMetricsPort:  &f.Metrics.Port,
		config.EnvEchoPort:     &f.Echo.Port,
		config.EnvTemporalPort: &f.Temporal.Port,
	} {
		if port, isMoved := moved[variable]; isMoved {
			*setting = port
			f.Environ = append(f.Environ, variable+"="+strconv.Itoa(port))
		}
	}
	return f
}
