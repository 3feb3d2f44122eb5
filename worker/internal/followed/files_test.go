package followed_test

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/testsuite/harness/filetime"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// supervised runs use in a process that follows the certificate at path, and returns what its supervisor was told.
func supervised(t *testing.T, start supervision.Start, path string, use func(*followed.Files)) (string, error) {
	ours, theirs := net.Pipe()
	told := make(chan []byte, 1)
	go func() {
		text, _ := io.ReadAll(theirs)
		told <- text
	}()
	life := lifecycle.New(discard, &supervision.Supervisor{Link: supervision.NewLink(ours), Start: start})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	err := life.Run(ctx, func(ctx context.Context) error {
		files := followed.New(life, followed.MemoryFile(config.Config{}, start), discard)
		if _, err := files.ServerTLS(config.TLS{Certificate: path, Key: path}, "api.tls"); err != nil {
			return err
		}
		files.Start(ctx)
		use(files)
		stop()
		return nil
	})
	require.NoError(t, ours.Close())
	return string(<-told), err
}

func TestFiles_ShowAFaultOnceAndRememberTheLastGoodVersion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "tls.pem")
		start := supervision.Start{MemoryFile: filepath.Join(t.TempDir(), reload.MemoryFile)}
		edit := func(text string) {
			filetime.Write(t, path, text, time.Now())
			<-time.After(5 * time.Second)
			synctest.Wait()
		}
		edit(certificateAndKey(t, 1))
		told, err := supervised(t, start, path, func(*followed.Files) {
			require.NoError(t, os.Remove(start.MemoryFile))
			edit("damaged")
		})
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(told, "warning: cannot reload the certificate of api.tls"))

		_, err = supervised(t, supervision.Start{MemoryFile: start.MemoryFile, Standby: true}, path, func(*followed.Files) {})
		require.ErrorContains(t, err, "api.tls.certificate", "a restart leaves the old worker serving")

		require.NoError(t, os.Mkdir(start.MemoryFile+atomicfile.TempSuffix, 0o700)) // so that no write succeeds
		told, err = supervised(t, start, path, func(files *followed.Files) {
			require.Contains(t, files.Problems()[0].Summary, "the previous one stays in force")
			require.FileExists(t, start.MemoryFile)
			edit(certificateAndKey(t, 2))
			require.Len(t, files.Problems(), 1)
			require.Contains(t, files.Problems()[0].Summary, "an invalid file would stop the next start")

			require.NoError(t, os.Remove(start.MemoryFile+atomicfile.TempSuffix))
			edit(certificateAndKey(t, 3))
			require.Empty(t, files.Problems())
		})
		require.NoError(t, err)
		require.Contains(t, told, "the certificate of api.tls is valid again")
		require.Equal(t, 1, strings.Count(told, "last good versions of the files cannot be saved"))
	})
}

func TestFiles_RepairADamagedMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "tls.pem")
		filetime.Write(t, path, certificateAndKey(t, 1), time.Now())
		start := supervision.Start{MemoryFile: filepath.Join(t.TempDir(), reload.MemoryFile)}
		_, err := supervised(t, start, path, func(*followed.Files) {
			saved, err := reload.LoadMemory(start.MemoryFile)
			require.NoError(t, err)
			require.NotEmpty(t, saved)
			for _, damage := range []string{"{", `{"format":1}`} {
				require.NoError(t, os.WriteFile(start.MemoryFile, []byte(damage), 0o600))
				<-time.After(time.Second)
				synctest.Wait()
				repaired, err := reload.LoadMemory(start.MemoryFile)
				require.NoError(t, err)
				require.Equal(t, saved, repaired)
			}
		})
		require.NoError(t, err)
	})
}

func TestFiles_LeaveTheMemoryToASuccessor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		memoryFile := filepath.Join(t.TempDir(), reload.MemoryFile)
		life := lifecycle.New(discard, nil)
		ctx, stop := context.WithCancel(t.Context())
		require.NoError(t, life.Run(ctx, func(ctx context.Context) error {
			followed.New(life, memoryFile, discard).Start(ctx)
			life.BeforeLeaving(func() {
				require.NoError(t, os.Remove(memoryFile))
				<-time.After(time.Minute) // as while the open connections finish
			})
			stop()
			return nil
		}))
		require.NoFileExists(t, memoryFile)
	})
}

func TestServerTLS_ReportsACertificateThatExpires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "tls.pem")
		filetime.Write(t, path, certificateAndKey(t, 1), time.Now())
		files := followed.New(lifecycle.New(discard, nil), "", discard)
		port, err := files.ServerTLS(config.TLS{Certificate: path, Key: path}, "api.tls")
		require.NoError(t, err)
		certificate, err := port.GetCertificate(nil)
		require.NoError(t, err)
		<-time.After(time.Until(certificate.Leaf.NotAfter) - 72*time.Hour)
		require.Equal(t, "The certificate of api.tls expires in 3 days", files.Problems()[0].Summary)
	})
}
