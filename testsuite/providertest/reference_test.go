package providertest_test

import (
	"reflect"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

// failures runs a row in virtual time, so waits are instant and machine load has no effect.
func failures(t *testing.T, s providertest.Suite, row string) (found []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		found = s.Failures(t, row)
		<-time.After(time.Hour) // let leftover goroutines exit
	})
	return found
}

// reference returns a Suite for the fake with short timeouts.
func reference(wrap func(*fake.Faults) providers.Provider, opts ...fake.Option) providertest.Suite {
	s := suite(wrap, append([]fake.Option{fake.WithCallTimeout(callTimeout)}, opts...)...)
	s.RunningWithin, s.GoneWithin, s.PromptWithin = mutantTimeout, mutantTimeout, mutantTimeout
	s.Lab.CallWithin = 2 * callTimeout
	return s
}

const callTimeout = 20 * time.Millisecond

func defaultProfile() providers.Profile { return fake.New("").Profile() }

// withChoice returns p with axis n set to choice.
func withChoice(p providers.Profile, n int, choice string) providers.Profile {
	reflect.ValueOf(&p).Elem().Field(n).SetString(choice)
	return p
}

func TestFake_PassesWithEveryChoice(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: tries every case")
	}
	t.Parallel()
	var ran sync.Map
	t.Run("axis", func(t *testing.T) {
		for n, axis := range defaultProfile().Axes() {
			for _, choice := range providertest.Choices()[axis.Name] {
				t.Run(axis.Name+" "+choice, func(t *testing.T) {
					t.Parallel()
					requireRowsPass(t, unwrapped, withChoice(defaultProfile(), n, choice), &ran)
				})
			}
		}
		t.Run("text-only user-data", func(t *testing.T) {
			t.Parallel()
			p := defaultProfile()
			p.UserData = providers.UserDataText
			requireRowsPass(t, unwrapped, p, &ran)
		})
		t.Run("omit-unreachable with logging", func(t *testing.T) { // LeftOutIsLogged needs both
			t.Parallel()
			p := defaultProfile()
			p.ListPartial, p.Logging = providers.ListOmitUnreachable, providers.LoggingOutcomeOnly
			requireRowsPass(t, unwrapped, p, &ran)
		})
	})
	for _, row := range providertest.Rows() {
		_, ok := ran.Load(row.Name)
		require.True(t, ok || row.Apart, "no profile runs row %s", row.Name)
	}
}

func TestFake_PassesWithEveryPairOfChoices(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: tries every case")
	}
	t.Parallel()
	for n, p := range pairwise() {
		t.Run(strconv.Itoa(n), func(t *testing.T) {
			t.Parallel()
			requireRowsPass(t, unwrapped, p, new(sync.Map))
		})
	}
}

// requireRowsPass runs every row that applies to p. Rows that interrupt Create run twice: with a
// crash and with an error.
func requireRowsPass(t *testing.T, wrap func(*fake.Faults) providers.Provider, p providers.Profile, ran *sync.Map) {
	t.Helper()
	for round, interrupt := range []func() error{crash, loseConnection} {
		s := reference(wrap, fake.WithProfile(p))
		s.Lab.HalfWay = halfWay(interrupt)
		for _, row := range providertest.Rows() {
			if reason := s.LeftOut(row, p); reason != "" {
				t.Log(reason)
				continue
			}
			if row.Apart { // covered by TestFake_MeetsContract
				continue
			}
			if round > 0 && !strings.Contains(row.Needs, "HalfWay") {
				continue
			}
			t.Run(row.Name, func(t *testing.T) {
				require.Empty(t, failures(t, s, row.Name), "profile %v", p.Axes())
				ran.Store(row.Name, true)
			})
		}
	}
}
