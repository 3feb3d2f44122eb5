//go:build integration

// These tests start an unprivileged libvirtd. They need Debian's libvirt-daemon, libvirt-clients
// and netcat-openbsd packages. Run them with make test-integration-kvm, or:
//
//	go test -tags=integration ./providers/kvm/conn
package conn_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/kvm/conn"
)

// nobodyUID runs libvirtd when the tests run as root, so that it is not the system daemon.
const nobodyUID = 65534

const waitTimeout = 30 * time.Second

// daemon is a libvirtd process with its state in a temporary directory.
type daemon struct {
	t       *testing.T
	dir     string
	process *os.Process
}

func newDaemon(t *testing.T) *daemon {
	t.Helper()
	d := &daemon{t: t, dir: t.TempDir()}
	require.NoError(t, os.Chmod(filepath.Dir(d.dir), 0o755))
	for _, name := range []string{"run", "home", "pool"} {
		path := filepath.Join(d.dir, name)
		require.NoError(t, os.Mkdir(path, 0o700))
		if os.Geteuid() == 0 {
			require.NoError(t, os.Chown(path, nobodyUID, nobodyUID))
		}
	}
	conf := "auth_unix_rw = \"none\"\nlog_outputs = \"3:file:" + d.dir + "/home/log\"\n"
	require.NoError(t, os.WriteFile(filepath.Join(d.dir, "conf"), []byte(conf), 0o644))
	d.start()
	return d
}

func (d *daemon) socket() string { return filepath.Join(d.dir, "run/libvirt/libvirt-sock") }

func (d *daemon) command(name string, args ...string) *exec.Cmd {
	command := exec.Command(name, args...)
	command.Env = []string{
		"HOME=" + d.dir + "/home", "XDG_RUNTIME_DIR=" + d.dir + "/run", "PATH=/usr/sbin:/usr/bin:/sbin:/bin",
	}
	if os.Geteuid() == 0 {
		command.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobodyUID, Gid: nobodyUID}}
	}
	return command
}

// start runs libvirtd until stop is called or the test ends.
func (d *daemon) start() {
	d.t.Helper()
	path, err := exec.LookPath("/usr/sbin/libvirtd")
	require.NoError(d.t, err, "on Debian: apt-get install -y --no-install-recommends libvirt-daemon libvirt-clients")
	process := d.command(path, "-f", filepath.Join(d.dir, "conf"))
	require.NoError(d.t, process.Start())
	d.process = process.Process
	d.t.Cleanup(d.stop)
	require.Eventually(d.t, func() bool {
		c, err := net.Dial("unix", d.socket())
		if err == nil {
			_ = c.Close()
		}
		return err == nil
	}, waitTimeout, 20*time.Millisecond, "libvirtd listens at %s", d.socket())
}

func (d *daemon) stop() {
	if d.process != nil {
		_ = d.process.Kill()
		_, _ = d.process.Wait()
		d.process = nil
	}
}

func (d *daemon) signal(signal syscall.Signal) {
	d.t.Helper()
	require.NoError(d.t, d.process.Signal(signal))
}

// sshd returns a test SSH server that bridges to the daemon.
func (d *daemon) sshd() *sshd {
	d.t.Helper()
	s := newSSHD(d.t)
	s.serveSocket = func(client io.ReadWriteCloser) {
		defer func() { _ = client.Close() }()
		socket, err := net.Dial("unix", d.socket())
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(socket, client)
			_ = socket.Close()
		}()
		_, _ = io.Copy(client, socket)
		_ = socket.Close()
	}
	s.runCommand = func(line string, client io.ReadWriteCloser) {
		defer func() { _ = client.Close() }()
		command := d.command("sh", "-c", line)
		command.Stdout = client
		in, err := command.StdinPipe()
		if err != nil || command.Start() != nil {
			return
		}
		go func() {
			_, _ = io.Copy(in, client)
			_ = in.Close()
		}()
		_ = command.Wait()
	}
	return s
}

func listDomains(l *libvirt.Libvirt) ([]libvirt.Domain, error) {
	found, _, err := l.ConnectListAllDomains(1, 0)
	return found, err
}

func TestLibvirtd_Bridges(t *testing.T) {
	t.Parallel()
	d := newDaemon(t)
	for name, mutate := range map[string]func(*conn.Config){
		"forwarding":      func(*conn.Config) {},
		"nc":              func(c *conn.Config) { c.Bridge, c.Command = "command", "nc -N -U "+d.socket() },
		"virt-ssh-helper": func(c *conn.Config) { c.Bridge, c.Command = "command", "virt-ssh-helper qemu:///session" },
	} {
		host := d.sshd().host(mutate)
		for _, do := range []doer{host.Do, host.Probe} {
			found, err := call(t.Context(), do, listDomains)
			require.NoError(t, err, name)
			require.Len(t, found, 1, name)
			require.Equal(t, "test", found[0].Name)
		}
		_, err := call(t.Context(), host.Do, func(l *libvirt.Libvirt) (libvirt.Domain, error) {
			return l.DomainLookupByName("nobody")
		})
		require.True(t, libvirt.IsNotFound(err), "%s: %v", name, err)
	}
}

func TestLibvirtd_ReconnectsAfterRestart(t *testing.T) {
	t.Parallel()
	d := newDaemon(t)
	s := d.sshd()
	host := s.host()
	require.NoError(t, host.Do(t.Context(), getVersion))
	d.signal(syscall.SIGSTOP)
	call := background(func() error { return host.Do(t.Context(), getVersion) })
	d.stop()
	require.Equal(t, conn.ConnectionLost, connError(t, <-call).Reason)
	require.Equal(t, conn.LibvirtUnreachable, connError(t, host.Do(t.Context(), getVersion)).Reason)
	d.start()
	require.NoError(t, host.Do(t.Context(), getVersion))
}

func TestLibvirtd_ReconnectsAfterFreeze(t *testing.T) {
	t.Parallel()
	d := newDaemon(t)
	s := d.sshd()
	host := s.host(func(c *conn.Config) { c.PingTimeout = 200 * time.Millisecond })
	require.NoError(t, host.Do(t.Context(), getVersion))
	d.signal(syscall.SIGSTOP)
	other := background(func() error { return host.Do(t.Context(), getVersion) })
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	require.Equal(t, conn.Timeout, connError(t, host.Do(ctx, getVersion)).Reason)
	require.ErrorContains(t, <-other, "libvirt did not respond for 200ms")
	d.signal(syscall.SIGCONT)
	require.NoError(t, host.Do(t.Context(), getVersion))
	require.Equal(t, 2, s.dialled())
	d.signal(syscall.SIGSTOP)
	require.NoError(t, host.Close())
}

func TestLibvirtd_SurvivesRejectedUploads(t *testing.T) {
	t.Parallel()
	const declared = 1 << 20
	d := newDaemon(t)
	s := d.sshd()
	host := s.host(func(c *conn.Config) { c.URI = "storage:///session" })
	volume, err := call(t.Context(), host.Do, func(l *libvirt.Libvirt) (libvirt.StorageVol, error) {
		pool, err := l.StoragePoolCreateXML(fmt.Sprintf(
			`<pool type="dir"><name>p</name><target><path>%s/pool</path></target></pool>`, d.dir), 0)
		if err != nil {
			return libvirt.StorageVol{}, err
		}
		return l.StorageVolCreateXML(pool, fmt.Sprintf(
			`<volume><name>v</name><capacity>%d</capacity></volume>`, declared), 0)
	})
	require.NoError(t, err)
	upload := func(size int64) error {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		return host.Do(ctx, func(l *libvirt.Libvirt) error {
			return l.StorageVolUpload(volume, io.LimitReader(fillReader{}, size), 0, declared, 0)
		})
	}
	for range 30 {
		require.IsType(t, libvirt.Error{}, upload(8*declared)) //nolint:testifylint // must be unwrapped
	}
	require.NoError(t, upload(declared))
	require.Equal(t, 1, s.dialled())
	stored, err := os.ReadFile(filepath.Join(d.dir, "pool/v"))
	require.NoError(t, err)
	require.Len(t, stored, declared)
}

type fillReader struct{}

func (fillReader) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = 'x'
	}
	return len(p), nil
}

func TestLibvirtd_DisconnectsGracefully(t *testing.T) {
	t.Parallel()
	d := newDaemon(t)
	s := d.sshd()
	host := s.host()
	for range 100 {
		require.NoError(t, host.Probe(t.Context(), getVersion))
	}
	require.Eventually(t, func() bool { return s.connected() == 0 }, waitTimeout, 10*time.Millisecond)
	log, err := os.ReadFile(filepath.Join(d.dir, "home/log"))
	require.NoError(t, err)
	require.LessOrEqual(t, bytes.Count(log, []byte("End of file")), 1, "only the start-up poll may disconnect abruptly")
}

// call runs fn through do, and returns its result.
func call[T any](ctx context.Context, do doer, fn func(*libvirt.Libvirt) (T, error)) (result T, err error) {
	results := make(chan T, 1) // fn may outlast do
	err = do(ctx, func(l *libvirt.Libvirt) error {
		value, err := fn(l)
		if err == nil {
			results <- value
		}
		return err
	})
	if err == nil {
		result = <-results
	}
	return result, err
}
