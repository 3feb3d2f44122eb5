package conn_test

import (
	"context"
	"errors"
	"io"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/kvm/conn"
)

// Procedures that the tests block.
const (
	procHypervisor = 4 // ConnectGetVersion
	procMaxVcpus   = 5 // ConnectGetMaxVcpus
)

func getHypervisorVersion(l *libvirt.Libvirt) error {
	_, err := l.ConnectGetVersion()
	return err
}

// background calls run in a goroutine and returns a channel for its error.
func background(run func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- run() }()
	return result
}

func TestDo_SharesOneDial(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		resume := s.libvirtd.freeze()
		host := s.host()
		var calls sync.WaitGroup
		var succeeded atomic.Int32
		for range 50 {
			calls.Go(func() {
				if host.Do(t.Context(), getVersion) == nil {
					succeeded.Add(1)
				}
			})
		}
		synctest.Wait()
		resume()
		calls.Wait()
		require.EqualValues(t, 50, succeeded.Load())
		require.Equal(t, 1, s.dialled())
	})
}

func TestDo_DialSurvivesFirstCallerCancelling(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		resume := s.libvirtd.freeze()
		host := s.host()
		ctx, cancel := context.WithCancel(t.Context())
		first := background(func() error { return host.Do(ctx, getVersion) })
		synctest.Wait()
		second := background(func() error { return host.Do(t.Context(), getVersion) })
		synctest.Wait()
		cancel()
		err := <-first
		require.Equal(t, conn.Canceled, connError(t, err).Reason)
		require.ErrorIs(t, err, context.Canceled)
		resume()
		require.NoError(t, <-second)
		require.Equal(t, 1, s.dialled())
	})
}

func TestDo_CancelsDialWithoutWaiters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		s.faults.silent = true
		host := s.host()
		ctx, cancel := context.WithCancel(t.Context())
		first := background(func() error { return host.Do(ctx, getVersion) })
		synctest.Wait()
		s.setFaults(func(f *faults) { f.silent = false })
		cancel()
		require.Error(t, <-first)
		start := time.Now()
		require.NoError(t, host.Do(t.Context(), getVersion))
		require.Zero(t, time.Since(start))
		require.Equal(t, 2, s.dialled())
	})
}

func TestDo_DoesNotDialWithCancelledContext(t *testing.T) {
	t.Parallel()
	s := newSSHD(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := s.host().Do(ctx, func(*libvirt.Libvirt) error { panic("unexpected call") })
	require.Equal(t, conn.Canceled, connError(t, err).Reason)
	require.Zero(t, s.dialled())
}

func TestDo_AbandonedCallDoesNotAffectOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		s.libvirtd.handle(procHypervisor, func(packet, func(packet)) {}) // never replies
		release := s.libvirtd.block(t, procMaxVcpus)
		host := s.host()
		ended := make(chan error, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		stuck := background(func() error {
			return host.Do(ctx, func(l *libvirt.Libvirt) error {
				err := getHypervisorVersion(l)
				ended <- err
				return err
			})
		})
		synctest.Wait()
		long := background(func() error {
			return host.Do(t.Context(), func(l *libvirt.Libvirt) error { _, err := l.ConnectGetMaxVcpus(nil); return err })
		})
		require.Equal(t, conn.Timeout, connError(t, <-stuck).Reason)
		require.NoError(t, host.Do(t.Context(), getVersion))
		<-time.After(conn.DefaultStuckAfter - time.Second)
		require.NoError(t, host.Do(t.Context(), getVersion))
		require.Equal(t, 1, s.dialled(), "the connection is reused before StuckAfter")

		<-time.After(2 * time.Second)
		require.NoError(t, host.Do(t.Context(), getVersion))
		require.Equal(t, 2, s.dialled(), "new calls use a new connection after StuckAfter")
		require.Equal(t, 2, s.connected(), "the old connection stays open for the call in progress")
		require.Empty(t, long)
		require.Empty(t, ended)

		release()
		require.NoError(t, <-long)
		require.ErrorIs(t, <-ended, libvirt.ErrInterrupted, "the retired connection closes after its last caller")
		synctest.Wait()
		require.Equal(t, 1, s.connected())
		require.NoError(t, host.Do(t.Context(), getVersion))
		require.Equal(t, 2, s.dialled())
	})
}

func TestPing_DropsFrozenLibvirt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		host := s.host()
		require.NoError(t, host.Do(t.Context(), getVersion))
		resume := s.libvirtd.freeze()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		other := background(func() error { return host.Do(t.Context(), getHypervisorVersion) })
		require.Equal(t, conn.Timeout, connError(t, host.Do(ctx, getHypervisorVersion)).Reason)
		require.Equal(t, time.Second, time.Since(start))
		lost := connError(t, <-other)
		require.Equal(t, conn.ConnectionLost, lost.Reason)
		require.Contains(t, lost.Error(), "libvirt did not respond for 10s")
		require.Equal(t, time.Second+conn.DefaultPingTimeout, time.Since(start))
		resume()
		require.NoError(t, host.Do(t.Context(), getHypervisorVersion))
		require.Equal(t, 2, s.dialled())
	})
}

// A slow upload delays the response to the ping.
func TestPing_KeepsBusyConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		s.libvirtd.handle(procVolUpload, func(p packet, send func(packet)) {
			switch {
			case p.kind == typeCall:
				send(p.reply(statusOK))
			case p.status == statusContinue:
				<-time.After(conn.DefaultPingTimeout * 3 / 2) // blocks all other RPCs
			default:
				send(p.stream(statusOK))
			}
		})
		host := s.host()
		upload := background(func() error {
			return host.Do(t.Context(), func(l *libvirt.Libvirt) error {
				return l.StorageVolUpload(libvirt.StorageVol{}, &slowReader{remaining: 10}, 0, 10*slowRead, 0)
			})
		})
		<-time.After(5 * time.Second) // libvirt is busy with the first packet
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.Equal(t, conn.Timeout, connError(t, host.Do(ctx, getVersion)).Reason)
		require.NoError(t, <-upload)
		require.Equal(t, 1, s.dialled())
	})
}

// slowReader returns slowRead bytes every four seconds.
type slowReader struct{ remaining int }

const slowRead = 64 << 10

func (s *slowReader) Read(p []byte) (int, error) {
	if s.remaining == 0 {
		return 0, io.EOF
	}
	s.remaining--
	<-time.After(4 * time.Second)
	return min(len(p), slowRead), nil
}

func TestKeepalive_DropsSilentServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		host := s.host()
		require.NoError(t, host.Do(t.Context(), getVersion))
		<-time.After(time.Hour)
		require.NoError(t, host.Do(t.Context(), getVersion))
		require.Equal(t, 1, s.dialled(), "an idle connection stays open")

		s.setFaults(func(f *faults) { f.ignoresKeepalives = true })
		s.t.Cleanup(s.libvirtd.freeze())
		start := time.Now()
		lost := connError(t, host.Do(t.Context(), getHypervisorVersion))
		require.Equal(t, conn.ConnectionLost, lost.Reason)
		require.Contains(t, lost.Error(), "sshd did not respond for 15s")
		require.LessOrEqual(t, time.Since(start), conn.DefaultKeepaliveInterval+conn.DefaultKeepaliveTimeout)
	})
}

func TestKeepalive_KeepsBusyConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		s.faults.ignoresKeepalives = true
		host := s.host()
		for range 12 {
			require.NoError(t, host.Do(t.Context(), getVersion))
			<-time.After(10 * time.Second)
		}
		require.Equal(t, 1, s.dialled())
		<-time.After(conn.DefaultKeepaliveInterval + 2*conn.DefaultKeepaliveTimeout)
		require.NoError(t, host.Do(t.Context(), getVersion))
		require.Equal(t, 2, s.dialled(), "the connection is dropped once traffic stops")
	})
}

func TestDo_FailsAndRedialsAfterDisconnect(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		s.libvirtd.block(t, procHypervisor)
		host := s.host()
		call := background(func() error { return host.Do(t.Context(), getHypervisorVersion) })
		unblock := make(chan struct{})
		defer close(unblock)
		blocked := background(func() error {
			return host.Do(t.Context(), func(*libvirt.Libvirt) error { <-unblock; return nil })
		})
		synctest.Wait()
		s.dropAll()
		start := time.Now()
		err := <-call
		require.Equal(t, conn.ConnectionLost, connError(t, err).Reason)
		require.ErrorIs(t, err, libvirt.ErrInterrupted)
		require.Zero(t, time.Since(start))
		require.Equal(t, conn.ConnectionLost, connError(t, <-blocked).Reason)
		require.LessOrEqual(t, time.Since(start), 2*time.Second)
		require.NoError(t, host.Do(t.Context(), getVersion))
		require.Equal(t, 2, s.dialled())
	})
}

func TestDo_ReportsRPCOnClosedConnectionAsLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		err := s.host().Do(t.Context(), func(l *libvirt.Libvirt) error {
			s.dropAll()
			synctest.Wait()
			return getVersion(l)
		})
		lost := connError(t, err)
		require.Equal(t, conn.ConnectionLost, lost.Reason)
		require.False(t, lost.Permanent())
	})
}

func TestDo_ReturnsErrorsUnchanged(t *testing.T) {
	t.Parallel()
	s := newSSHD(t)
	host := s.host()
	err := host.Do(t.Context(), func(l *libvirt.Libvirt) error { _, err := l.DomainLookupByName("x"); return err })
	require.Equal(t, libvirt.Error{Code: codeNoDomain, Message: "Domain not found"}, err)
	other := errors.New("checksum")
	require.Equal(t, other, host.Do(t.Context(), func(*libvirt.Libvirt) error { return other }))
	require.Equal(t, 1, s.dialled())
}

func TestDo_PropagatesPanic(t *testing.T) {
	t.Parallel()
	s := newSSHD(t)
	host := s.host()
	for name, do := range map[string]doer{"do": host.Do, "probe": host.Probe} {
		require.PanicsWithValue(t, "on purpose", func() {
			_ = do(t.Context(), func(*libvirt.Libvirt) error { panic("on purpose") })
		}, name)
	}
	err := host.Do(t.Context(), func(*libvirt.Libvirt) error { runtime.Goexit(); return nil })
	require.ErrorContains(t, err, "exited its goroutine")
	require.NoError(t, host.Do(t.Context(), getVersion))
}

func TestProbe_UsesDedicatedConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		host := s.host()
		require.NoError(t, host.Do(t.Context(), getVersion))
		require.NoError(t, host.Probe(t.Context(), getVersion))
		synctest.Wait()
		require.Equal(t, 2, s.dialled())
		require.Equal(t, 1, s.connected())
		require.Equal(t, 1, s.libvirtd.calls(procClose))

		resume := s.libvirtd.freeze()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := host.Probe(ctx, getVersion)
		require.Equal(t, conn.Timeout, connError(t, err).Reason)
		synctest.Wait()
		require.Equal(t, 1, s.connected())
		resume()
		require.NoError(t, host.Do(t.Context(), getVersion))
		require.Equal(t, 3, s.dialled(), "the shared connection was not touched")
	})
}

func TestProbe_ClosesConnectionOnTimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		s.libvirtd.handle(procHypervisor, func(packet, func(packet)) {})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		require.Equal(t, conn.Timeout, connError(t, s.host().Probe(ctx, getHypervisorVersion)).Reason)
		require.Equal(t, time.Second, time.Since(start))
		synctest.Wait()
		require.Zero(t, s.connected())
	})
}

func TestClose_RejectsLaterCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		host := s.host()
		require.NoError(t, host.Do(t.Context(), getVersion))
		require.NoError(t, host.Close())
		require.Equal(t, 1, s.libvirtd.calls(procClose), "graceful disconnects")
		require.NoError(t, host.Close())
		for _, do := range []doer{host.Do, host.Probe} {
			require.Equal(t, conn.Closed, connError(t, do(t.Context(), getVersion)).Reason)
		}
		require.Equal(t, 1, s.dialled(), "must not dial after Close")
		synctest.Wait()
		require.Zero(t, s.connected())
	})
}

func TestClose_NeverHangs(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		setup       func(*sshd, *conn.Host) <-chan error
		wantElapsed time.Duration
	}{
		"libvirt is frozen": {func(s *sshd, host *conn.Host) <-chan error {
			require.NoError(s.t, host.Do(s.t.Context(), getVersion))
			s.t.Cleanup(s.libvirtd.freeze())
			return nil
		}, conn.DefaultCloseTimeout},
		"call in progress": {func(s *sshd, host *conn.Host) <-chan error {
			s.libvirtd.handle(procHypervisor, func(packet, func(packet)) {})
			return background(func() error { return host.Do(s.t.Context(), getHypervisorVersion) })
		}, 0},
		"dial in progress": {func(s *sshd, host *conn.Host) <-chan error {
			s.setFaults(func(f *faults) { f.hangsInHandshake = true })
			return background(func() error { return host.Do(s.t.Context(), getVersion) })
		}, 0},
		"probe in progress": {func(s *sshd, host *conn.Host) <-chan error {
			s.setFaults(func(f *faults) { f.hangsInHandshake = true })
			return background(func() error { return host.Probe(s.t.Context(), getVersion) })
		}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := newSSHD(t)
				host := s.host()
				waiting := c.setup(s, host)
				synctest.Wait()
				start := time.Now()
				require.NoError(t, host.Close())
				require.Equal(t, c.wantElapsed, time.Since(start))
				if waiting != nil {
					require.Error(t, <-waiting)
				}
				require.Equal(t, c.wantElapsed, time.Since(start), "Close must release waiting callers")
			})
		})
	}
}

func TestDo_LimitsAbandonedCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		host := s.host(func(c *conn.Config) { c.MaxAbandoned = 8 })
		hang := make(chan struct{})
		abandonCall := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			return host.Do(ctx, func(*libvirt.Libvirt) error { <-hang; return nil })
		}
		for range 8 {
			require.Equal(t, conn.Timeout, connError(t, abandonCall()).Reason)
		}
		require.Equal(t, 4, s.dialled(), "each connection allows two abandoned calls")
		overloaded := connError(t, abandonCall())
		require.Equal(t, conn.Overloaded, overloaded.Reason)
		require.False(t, overloaded.Permanent())
		require.Equal(t, conn.Overloaded, connError(t, host.Probe(t.Context(), getVersion)).Reason)
		close(hang)
		synctest.Wait()
		require.NoError(t, host.Do(t.Context(), getVersion))
	})
}

// After rejecting an oversized upload, libvirt replies again to the packets already in flight.
// Without frameReader, go-libvirt would deadlock.
func TestDo_SurvivesRejectedUploads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		s.libvirtd.handle(procVolUpload, func(p packet, send func(packet)) {
			if p.kind == typeCall {
				send(p.reply(statusOK))
				send(p.stream(statusError, libvirtError(codeSystemError, "cannot write to stream: No space left on device")...))
			}
			send(p.reply(statusOK)) // libvirt replies to every packet for a finished stream
		})
		host := s.host()
		for range 100 {
			err := host.Do(t.Context(), func(l *libvirt.Libvirt) error {
				return l.StorageVolUpload(libvirt.StorageVol{}, strings.NewReader(strings.Repeat("x", 100)), 0, 10, 0)
			})
			require.ErrorContains(t, err, "No space left")
		}
		require.NoError(t, host.Do(t.Context(), getVersion))
		require.Equal(t, 1, s.dialled())
	})
}

func TestHost_DoesNotLeakGoroutines(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: makes many SSH connections")
	}
	// Not parallel: it counts the goroutines of the process.
	synctest.Test(t, func(t *testing.T) {
		s := newSSHD(t)
		host := s.host()
		start := runtime.NumGoroutine()
		for i := range 1000 {
			switch i % 4 {
			case 0:
				require.NoError(t, host.Probe(t.Context(), getVersion))
			case 1:
				require.NoError(t, host.Do(t.Context(), getVersion))
				s.dropAll()
				synctest.Wait()
			case 2:
				s.setFaults(func(f *faults) { f.dropsInOpen = true })
				require.Error(t, host.Do(t.Context(), getVersion))
				s.setFaults(func(f *faults) { f.dropsInOpen = false })
			case 3:
				s.setFaults(func(f *faults) { f.refusesKeys = true })
				require.Error(t, host.Do(t.Context(), getVersion))
				s.setFaults(func(f *faults) { f.refusesKeys = false })
			}
		}
		synctest.Wait()
		require.Equal(t, 1000, s.dialled())
		require.Zero(t, s.connected())
		require.Less(t, runtime.NumGoroutine(), start+100)
	})
}

// doer is Host.Do or Host.Probe.
type doer func(ctx context.Context, fn func(*libvirt.Libvirt) error) error
