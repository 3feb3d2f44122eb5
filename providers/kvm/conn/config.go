package conn

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"path"
	"time"
)

// Bridge selects how the SSH connection reaches libvirt's socket.
type Bridge string

// A key that allows forwarding can reach any socket its user can. To limit a key to libvirt's
// socket, use BridgeCommand and start its authorized_keys line with
//
//	restrict,command="nc -N -U /run/libvirt/libvirt-sock"
//
// The -N flag makes nc exit when the connection closes. With either bridge, write access to the
// socket is equivalent to root on the host.
const (
	BridgeForward Bridge = "forward" // a direct-streamlocal@openssh.com channel to Socket
	BridgeCommand Bridge = "command" // a session that runs Command or the key's forced command
)

// Config configures the connection to one host. Zero durations and counts use the defaults
// below.
type Config struct {
	Host    string // name used in logs, spans and errors
	Address string // host:port of the SSH server
	User    string

	// Both files are read for every new connection.
	KeyFile        string // a private key without a passphrase, not readable by others
	KnownHostsFile string // OpenSSH format; may use hashed names and certificate authorities

	Bridge  Bridge // default BridgeForward
	Socket  string // default DefaultSocket
	Command string // for BridgeCommand; default "nc -N -U <Socket>"
	URI     string // default DefaultURI

	DialTimeout       time.Duration // covers every stage from TCP to opening libvirt
	KeepaliveInterval time.Duration // time between SSH keepalives
	KeepaliveTimeout  time.Duration // wait for a keepalive response
	PingTimeout       time.Duration // wait for libvirt's response to the ping after an abandoned call
	StuckAfter        time.Duration // time until an abandoned call retires its connection
	CloseTimeout      time.Duration // wait for a graceful disconnect
	MaxAbandoned      int           // limit on abandoned calls per host; a quarter of it per connection
}

// Defaults for Config.
const (
	DefaultSocket = "/run/libvirt/libvirt-sock"
	DefaultURI    = "qemu:///system"

	DefaultDialTimeout       = 15 * time.Second
	DefaultKeepaliveInterval = 15 * time.Second
	DefaultKeepaliveTimeout  = 15 * time.Second
	DefaultPingTimeout       = 10 * time.Second
	DefaultStuckAfter        = 30 * time.Second
	DefaultCloseTimeout      = time.Second
	DefaultMaxAbandoned      = 32
)

// Validate returns an error for the first invalid field. It does no I/O. Messages refer to
// Bridge as "transport", its name in the provider's configuration.
func (c Config) Validate() error {
	for _, field := range []struct{ name, value string }{
		{"host", c.Host}, {"user", c.User}, {"keyFile", c.KeyFile}, {"knownHostsFile", c.KnownHostsFile},
	} {
		if field.value == "" {
			return fmt.Errorf("%s must be set", field.name)
		}
	}
	if _, port, err := net.SplitHostPort(c.Address); err != nil || port == "" {
		return fmt.Errorf("address %q must be host:port, as in 192.0.2.5:22", c.Address)
	}
	if c.Socket != "" && !path.IsAbs(c.Socket) {
		return fmt.Errorf("socket %q must be an absolute path on the host, as in %s", c.Socket, DefaultSocket)
	}
	switch c.Bridge {
	case "", BridgeForward:
		if c.Command != "" {
			return errors.New("command requires transport: command")
		}
	case BridgeCommand:
	default:
		return fmt.Errorf("transport %q must be %s or %s", c.Bridge, BridgeForward, BridgeCommand)
	}
	return nil
}

func (c Config) withDefaults() Config {
	c.Bridge = cmp.Or(c.Bridge, BridgeForward)
	c.Socket = cmp.Or(c.Socket, DefaultSocket)
	c.Command = cmp.Or(c.Command, "nc -N -U "+c.Socket)
	c.URI = cmp.Or(c.URI, DefaultURI)
	c.DialTimeout = cmp.Or(c.DialTimeout, DefaultDialTimeout)
	c.KeepaliveInterval = cmp.Or(c.KeepaliveInterval, DefaultKeepaliveInterval)
	c.KeepaliveTimeout = cmp.Or(c.KeepaliveTimeout, DefaultKeepaliveTimeout)
	c.PingTimeout = cmp.Or(c.PingTimeout, DefaultPingTimeout)
	c.StuckAfter = cmp.Or(c.StuckAfter, DefaultStuckAfter)
	c.CloseTimeout = cmp.Or(c.CloseTimeout, DefaultCloseTimeout)
	c.MaxAbandoned = cmp.Or(c.MaxAbandoned, DefaultMaxAbandoned)
	return c
}
