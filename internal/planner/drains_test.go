package planner

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// retireWithStream asks for the replacement of a member that carries an endless response.
func (s *simulator) retireWithStream() *simProxy {
	p := s.oldest()
	p.streams = true
	p.retire()
	return p
}

func (s *simulator) has(p *simProxy) bool { return s.proxies[p.Metadata.Name] != nil }

func TestExtendedDrain_DelaysARotationWithoutStallingIt(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(2))
	streaming := s.retireWithStream()
	s.run(5 * time.Minute)
	s.rotate()
	s.run(50 * time.Minute)
	require.True(t, s.has(streaming))
	require.Equal(t, 2, s.minReady)
	require.Empty(t, s.reason(v1.ConditionStalled))
	require.Empty(t, s.reason(v1.ConditionMembersStranded))
	require.Contains(t, s.message(v1.ConditionProgressing), "responses still flow through 1 member")

	s.run(20 * time.Minute)
	s.requireComplete()
}

func TestExtendedDrain_EndsIfTheLastMemberWentAhead(t *testing.T) {
	t.Parallel()
	spec := poolSpec(1)
	spec.Rollout = v1.Rollout{MaxSurge: "0", MaxUnavailable: "1"}
	s := startReady(t, spec)
	s.retireWithStream()
	s.run(3 * time.Minute)
	require.Len(t, s.creates, 1)
	s.requireComplete()
}

func TestExtendedDrain_EndsIfAnotherMemberNeedsARepair(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(2))
	streaming := s.retireWithStream()
	s.run(5 * time.Minute)
	s.youngest().crashed = true
	s.run(5 * time.Minute)
	require.True(t, s.has(streaming), "the other member may recover")

	s.run(10 * time.Minute)
	require.False(t, s.has(streaming))
	s.requireComplete()
}

func TestExtendedDrain_GoesOnWhileThePoolGrows(t *testing.T) {
	t.Parallel()
	s := startReady(t, poolSpec(2))
	streaming := s.retireWithStream()
	s.run(5 * time.Minute)
	s.scale(6)
	s.run(5 * time.Minute)
	require.Equal(t, 6, s.ready())
	require.True(t, s.has(streaming))
}

func TestExtendedDrain_ExplainsOnlyOneHourBeyondMaxAge(t *testing.T) {
	t.Parallel()
	spec := poolSpec(4)
	spec.Rotation.MaxAge = "20m"
	s := startReady(t, spec)
	for _, p := range s.proxies {
		p.streams = true
	}
	s.run(45 * time.Minute)
	require.Equal(t, v1.ReasonWaitingForResponses, s.reason(v1.ConditionMaxAgeExceeded))
	s.run(time.Hour)
	require.Equal(t, v1.ReasonRotationBehind, s.reason(v1.ConditionMaxAgeExceeded))
}
