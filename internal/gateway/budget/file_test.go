package budget

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/statestore"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

// process is a ledger with its state directory. It needs synctest.
type process struct {
	*testLedger
	store *statestore.Store
	stop  func()
}

func start(t *testing.T, dir string, opts Options, budgets ...Budget) *process {
	opts.InFile = true
	p := &process{testLedger: newTestLedger(opts, budgets...)}
	p.open(t, dir)
	return p
}

func (p *process) open(t *testing.T, dir string) {
	var err error
	p.store, err = statestore.Open(t.Context(), dir, []statestore.Part{p.StatePart()}, func(string) {})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.store.Run(ctx)
	}()
	p.stop = func() {
		cancel()
		<-done
	}
	t.Cleanup(p.stop)
}

func withDir(t *testing.T, test func(t *testing.T, dir, path string)) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		test(t, dir, filepath.Join(dir, "budgets.json"))
	})
}

func advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func textOf(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func TestFile_SurvivesAKillAndAShutdown(t *testing.T) {
	withDir(t, func(t *testing.T, dir, path string) {
		p := start(t, dir, Options{Writer: "a"}, daily)
		require.Nil(t, p.Refusal(shop), "no file means zero")
		advance(time.Second)
		p.spend(300)
		advance(5 * time.Second)
		require.JSONEq(t, `{"format":1,"state":{"counts":[{"token":"shop","day":"2026-12-29","writer":"a","bytes":300}]}}`,
			textOf(t, path))
		afterKill := t.TempDir()
		require.NoError(t, os.CopyFS(afterKill, os.DirFS(dir)))
		require.Equal(t, 300, start(t, afterKill, Options{}, daily).used())

		p.spend(700)
		p.stop()
		require.Contains(t, start(t, dir, Options{InTemporal: true}, daily).Refusal(shop).Details, "is spent")
	})
}

func TestFile_SharesTheUsageDuringAHandOver(t *testing.T) {
	withDir(t, func(t *testing.T, dir, _ string) {
		old := start(t, dir, Options{}, daily)
		old.spend(100)
		old.store.Release()
		next := start(t, dir, Options{}, daily)
		next.spend(500)
		old.spend(400)
		advance(1500 * time.Millisecond)
		require.Equal(t, 1000, next.used())
		require.Equal(t, 1000, old.used())

		next.stop()
		old.spend(1)
		old.stop()
		require.Equal(t, 1001, start(t, dir, Options{}, daily).used())
		require.Empty(t, statestore.LateFiles(dir, partName))
	})
}

func TestFile_ThatCannotBeReadIsNeverZero(t *testing.T) {
	const counts = `{"format":1,"state":{"counts":`
	for name, c := range map[string]struct{ file, text string }{
		"empty":          {"budgets.json", ""},
		"truncated":      {"budgets.json", counts + `[{"token":"sh`},
		"without counts": {"budgets.json", `{"format":1}`},
		"invalid count":  {"budgets.json", counts + `[{"token":"shop","day":"2026-12-29","writer":"a","bytes":-1}]}}`},
		"invalid day":    {"budgets.json", counts + `[],"chargedTo":{"2027-01-01":"never"}}}`},
		"newer":          {"budgets.json", `{"format":2,"state":{"counts":[]}}`},
		"late":           {"budgets.1-1.late", "{"},
	} {
		t.Run(name, func(t *testing.T) {
			withDir(t, func(t *testing.T, dir, _ string) {
				path := filepath.Join(dir, c.file)
				require.NoError(t, os.WriteFile(path, []byte(c.text), 0o600))
				for range 2 {
					p := start(t, dir, Options{}, daily)
					p.AwaitKnown(t.Context())
					p.spend(1)
					advance(time.Minute)
					require.NotNil(t, p.Refusal(shop))
					require.NotContains(t, p.Refusal(shop).Details, dir)
					require.Equal(t, v1.BudgetUnknown, p.Report()[0].State)
					require.Contains(t, p.Report()[0].Error, path)
					require.Contains(t, p.log.String(), path)
					p.stop()
					require.Equal(t, c.text, textOf(t, path))
				}

				p := start(t, dir, Options{}, daily)
				require.NoError(t, os.Remove(path))
				advance(time.Second)
				require.Nil(t, p.Refusal(shop))
				require.Empty(t, p.Report()[0].Error)
			})
		})
	}
}

func TestFile_IsSetAsideOnceTheUsageIsComplete(t *testing.T) {
	withDir(t, func(t *testing.T, dir, path string) {
		require.NoError(t, os.WriteFile(path, []byte("damaged"), 0o600))
		p := start(t, dir, Options{InTemporal: true}, daily)
		p.Complete(usage.Record{count(today, "b", 400)})
		require.Nil(t, p.Refusal(shop))
		p.stop()
		require.Equal(t, "damaged", textOf(t, path+".damaged"))
		require.Contains(t, p.log.String(), "budgets.json.damaged")
		require.Equal(t, 400, start(t, dir, Options{}, daily).used())
	})
}

func TestFile_ThatIsDamagedIsNotReplacedByANewPeersZero(t *testing.T) {
	withDir(t, func(t *testing.T, dir, path string) {
		require.NoError(t, os.WriteFile(path, []byte("damaged"), 0o600))
		p := start(t, dir, Options{}, daily)
		p.Complete(usage.Record{count(today, "b", 1)})
		advance(time.Minute)
		require.Equal(t, v1.BudgetUnknown, p.Report()[0].State)
		require.Equal(t, "damaged", textOf(t, path))

		require.NoError(t, os.Remove(path))
		advance(time.Second)
		require.Nil(t, p.Refusal(shop))
		require.Equal(t, 1, p.used())
	})
}

func TestFile_ThatIsDamagedIsNotReplacedByANewTemporalsZero(t *testing.T) {
	for _, temporalIsFirst := range []bool{false, true} {
		withDir(t, func(t *testing.T, dir, path string) {
			require.NoError(t, os.WriteFile(path, nil, 0o600))
			p := &process{testLedger: newTestLedger(Options{InTemporal: true, InFile: true}, daily)}
			if temporalIsFirst {
				p.Complete(nil)
			}
			p.open(t, dir)
			p.Complete(nil)
			advance(time.Minute)
			require.Equal(t, v1.BudgetUnknown, p.Report()[0].State)
			require.Contains(t, p.Report()[0].Error, "budgets.json cannot be read")

			require.NoError(t, os.Remove(path))
			advance(time.Second)
			require.Nil(t, p.Refusal(shop))
		})
	}
}

func TestFile_ThatIsMissingIsNotZeroWithTemporal(t *testing.T) {
	withDir(t, func(t *testing.T, dir, _ string) {
		for range 2 {
			p := start(t, dir, Options{InTemporal: true}, daily)
			p.spend(1)
			advance(time.Minute)
			require.Equal(t, v1.BudgetUnknown, p.Report()[0].State)
			p.stop()
		}
	})
}

func TestFile_ThatCannotBeWrittenIsReported(t *testing.T) {
	withDir(t, func(t *testing.T, dir, path string) {
		require.NoError(t, os.MkdirAll(filepath.Join(path+".tmp", "in the way"), 0o700))
		p := start(t, dir, Options{}, daily)
		p.spend(300)
		advance(6 * time.Second)
		require.Contains(t, p.Report()[0].Error, "cannot be saved")
		require.Nil(t, p.Refusal(shop))
		p.spend(700)
		require.NotNil(t, p.Refusal(shop))

		require.NoError(t, os.RemoveAll(path+".tmp"))
		advance(6 * time.Second)
		require.Empty(t, p.Report()[0].Error)
		require.NoError(t, os.Remove(path))
		p.stop()
		require.Equal(t, 1000, start(t, dir, Options{}, daily).used(), "a deleted file is written again")
	})
}

func TestFile_IsLeftAloneWithoutBudgets(t *testing.T) {
	withDir(t, func(t *testing.T, dir, path string) {
		p := start(t, dir, Options{})
		p.spend(1)
		p.stop()
		require.NoFileExists(t, path)

		require.NoError(t, os.WriteFile(path, []byte("damaged"), 0o600))
		p = start(t, dir, Options{})
		advance(time.Minute)
		require.Nil(t, p.Refusal(shop))
		require.Empty(t, p.log.String())
		p.SetBudgets([]Budget{daily})
		require.Equal(t, v1.BudgetUnknown, p.Report()[0].State)
	})
}

func TestFile_RemembersThatCountsFromTheFutureHaveBeenCharged(t *testing.T) {
	withDir(t, func(t *testing.T, dir, _ string) {
		p := start(t, dir, Options{}, daily)
		p.pass(1000 * day)
		p.spend(1000)
		p.stop()

		p = start(t, dir, Options{}, daily)
		require.NotNil(t, p.Refusal(shop))
		p.stop()

		p = &process{testLedger: newTestLedger(Options{InFile: true}, daily)}
		p.pass(day)
		p.open(t, dir)
		require.Nil(t, p.Refusal(shop))
	})
}

func TestFile_OfAGatewayWithoutTrafficServesItsSuccessor(t *testing.T) {
	withDir(t, func(t *testing.T, dir, _ string) {
		old := start(t, dir, Options{}, daily)
		old.store.Release()
		old.stop()
		require.Empty(t, statestore.LateFiles(dir, partName))
		require.Nil(t, start(t, dir, Options{InTemporal: true}, daily).Refusal(shop))
	})
}

func TestFile_ThatArrivesDamagedRefusesOnlyUntilItIsDeleted(t *testing.T) {
	withDir(t, func(t *testing.T, dir, _ string) {
		p := start(t, dir, Options{InTemporal: true}, daily)
		late := NewMergedFile(dir)
		require.NoError(t, os.WriteFile(late, []byte("{"), 0o600))
		advance(time.Second)
		p.Complete(nil)
		require.Contains(t, p.Report()[0].Error, "delete it to go on")

		require.NoError(t, os.Remove(late))
		advance(time.Minute)
		p.Complete(nil)
		require.Nil(t, p.Refusal(shop))
	})
}
