package planner

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const shop = "shop.example"

func startWithMaxBans(t *testing.T, replicas, maxBans int) *simulator {
	t.Helper()
	t.Parallel()
	spec := poolSpec(replicas)
	spec.Rotation.MaxBans = maxBans
	return startReady(t, spec)
}

// ban bans a member for an hour, unless the site has done so.
func (s *simulator) ban(site string, p *simProxy) {
	if s.siteBans.Sites[site][p.Status.IP] <= s.now.Unix() {
		s.siteBans.Add(site, p.Status.IP, s.now.Add(time.Hour).Unix())
	}
}

// banAll bans every ready member.
func (s *simulator) banAll() {
	for _, p := range s.proxies {
		if p.ready() {
			s.ban(shop, p)
		}
	}
}

// unbanned counts the ready members that have never been banned.
func (s *simulator) unbanned() int {
	return s.count(func(p *simProxy) bool { return p.ready() && !s.siteBans.has(shop, p.Status.IP) })
}

// runRefusedCrawl runs a crawl that a site answers by banning every ready member, once a minute.
func (s *simulator) runRefusedCrawl(site string, d time.Duration) {
	for range d / time.Minute {
		for _, p := range s.proxies {
			if p.ready() {
				s.ban(site, p)
			}
		}
		s.run(time.Minute)
	}
}

func (s *simulator) requireBanned(reason, text string) {
	c, _ := s.plan.Status.Condition(v1.ConditionExitsBanned)
	require.Equal(s.t, reason, c.Reason)
	require.Contains(s.t, c.Message, text)
	require.Equal(s.t, shop, s.plan.Status.BanningSite)
}

// requireReplacedFor bans one member, and requires that it alone is replaced.
func (s *simulator) requireReplacedFor(site string) {
	member, creates := s.first(), len(s.creates)
	s.ban(site, member)
	s.run(5 * time.Minute)
	require.True(s.t, member.deleting())
	require.Len(s.t, s.creates, creates+1)
	s.requireComplete()
}

func TestBans_ConditionNeedsMostExitsOnOneSite(t *testing.T) {
	s := startWithMaxBans(t, 4, 0)
	for i, site := range []string{shop, shop, "other.example"} {
		s.ban(site, s.proxies[s.names()[i]])
	}
	s.run(time.Minute)
	require.Empty(t, s.reason(v1.ConditionExitsBanned))
	s.ban(shop, s.proxies[s.names()[2]])
	s.run(time.Minute)
	s.requireBanned(v1.ReasonMostExitsBanned, "shop.example has banned 3 of 4 exit IPs; set spec.rotation.maxBans")
	s.run(time.Hour)
	require.Empty(t, s.reason(v1.ConditionExitsBanned))
	require.Empty(t, s.plan.Status.BanningSite)
	require.Empty(t, s.creates)
}

func TestMaxBans_CountsSites(t *testing.T) {
	s := startWithMaxBans(t, 4, 2)
	s.ban(shop, s.first())
	s.run(5 * time.Minute)
	require.Empty(t, s.creates)
	s.requireReplacedFor("other.example")
	require.Equal(t, 4, s.minReady)
}

func TestMaxBans_ReplacesEveryMemberWithoutSurge(t *testing.T) {
	s := startWithMaxBans(t, 4, 1)
	s.edit(func(spec *v1.PoolSpec) { spec.Rollout = v1.Rollout{MaxSurge: "0", MaxUnavailable: "1"} })
	s.runRefusedCrawl(shop, time.Minute)
	s.requireBanned(v1.ReasonMostExitsBanned, "due for replacement")
	s.run(15 * time.Minute)
	s.requireComplete()
	require.Len(t, s.creates, 4)
	require.Equal(t, 3, s.minReady)
	require.Empty(t, s.reason(v1.ConditionExitsBanned))
}

func TestMaxBans_WaitsForTheSpendingGuardAndYieldsToALiftedBan(t *testing.T) {
	s := startWithMaxBans(t, 4, 1)
	s.edit(func(spec *v1.PoolSpec) { spec.MaxCreatesPerHour = 4 })
	s.ban(shop, s.first())
	s.run(10 * time.Minute)
	require.Equal(t, v1.ReasonCreateLimitReached, s.reason(v1.ConditionStalled))
	s.siteBans = BanList{}
	s.run(2 * time.Hour)
	s.requireComplete()
	require.Empty(t, s.creates)
}

func TestMaxBans_KeepsMembersThatShareAnExit(t *testing.T) {
	t.Parallel()
	for replicas, creates := range map[int]int{1: 2, 3: 3} { // a single member needs a second to tell
		spec := poolSpec(replicas)
		spec.Rotation.MaxBans = 1
		s := newSimulator(t, spec)
		s.exit = func(int) string { return "192.0.2.1" }
		s.run(3 * time.Minute)
		s.runRefusedCrawl(shop, 150*time.Minute)
		require.Len(t, s.creates, creates)
		s.requireBanned(v1.ReasonMostExitsBanned, "would not give them fresh exits")
	}
}

func TestMaxBans_StopsForGoodWhileTheSiteRefuses(t *testing.T) {
	t.Parallel()
	for _, rollout := range []v1.Rollout{{}, {MaxSurge: "0", MaxUnavailable: "1"}} {
		for _, replicas := range []int{1, 4, 20} {
			spec := poolSpec(replicas)
			spec.Rotation.MaxBans, spec.Rollout = 1, rollout
			s := newSimulator(t, spec)
			s.run(5 * time.Minute)
			s.creates = nil
			s.runRefusedCrawl(shop, 30*time.Minute)
			s.requireBanned(v1.ReasonSiteRefusesCrawl, "shop.example refuses this crawl")
			require.LessOrEqual(t, len(s.creates), max(3, replicas/2))
			s.creates = nil
			s.continueAsNew()
			for range 3 { // the bans expire, and come back
				s.run(70 * time.Minute)
				require.Empty(t, s.reason(v1.ConditionExitsBanned))
				s.runRefusedCrawl(shop, 5*time.Minute)
			}
			require.Empty(t, s.creates)
			s.requireComplete()
		}
	}
}

func TestMaxBans_AfterARefusal(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates days")
	}
	t.Parallel()
	for name, test := range map[string]func(*simulator){
		"another site counts": func(s *simulator) {
			s.requireReplacedFor("other.example")
			s.requireBanned(v1.ReasonSiteRefusesCrawl, "3 of 4")
		},
		"lifting resumes": func(s *simulator) {
			s.siteBans = BanList{}
			s.run(time.Minute)
			s.requireReplacedFor(shop)
		},
		"lifting extended bans resumes": func(s *simulator) {
			for _, p := range s.proxies {
				s.siteBans.Add(shop, p.Status.IP, s.now.Add(5*time.Hour).Unix())
			}
			s.run(2 * time.Hour)
			s.siteBans = BanList{}
			s.run(time.Minute)
			s.requireReplacedFor(shop)
		},
		"rotate resumes": func(s *simulator) {
			s.rotate()
			s.run(15 * time.Minute)
			s.requireReplacedFor(shop)
		},
		"an hour without bans resumes": func(s *simulator) {
			s.run(2 * time.Hour)
			s.requireReplacedFor(shop)
		},
		"a daily crawl stops buying": func(s *simulator) {
			for range 7 {
				s.creates = nil
				s.run(24 * time.Hour)
				s.runRefusedCrawl(shop, 20*time.Minute)
			}
			require.Empty(s.t, s.creates)
		},
		"an unavailable list changes nothing": func(s *simulator) {
			s.bansDown, s.woken, s.creates = true, true, nil
			s.run(5 * time.Minute)
			s.requireBanned(v1.ReasonSiteRefusesCrawl, "4 of 4")
			s.bansDown = false
			s.run(5 * time.Minute)
			require.Empty(s.t, s.creates)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := startWithMaxBans(t, 4, 1)
			s.runRefusedCrawl(shop, 20*time.Minute)
			s.requireBanned(v1.ReasonSiteRefusesCrawl, "4 of 4")
			test(s)
		})
	}
}

func TestMaxBans_ExitsThatWearOutAreNoRefusal(t *testing.T) {
	s := startWithMaxBans(t, 1, 1)
	for range 5 {
		s.requireReplacedFor(shop)
		s.run(90 * time.Minute)
	}
	require.Empty(t, s.state.Bans.Sites)
}

func TestMaxBans_FollowsABoundedNumberOfSites(t *testing.T) {
	s := startWithMaxBans(t, 2, 1)
	for i := range 3 * maxSites {
		s.ban(fmt.Sprintf("site%d.example", i), s.first())
	}
	s.run(5 * time.Minute)
	s.requireReplacedFor(shop)
	require.Len(t, s.state.Bans.Sites, maxSites)
}
