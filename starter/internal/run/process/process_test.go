package process

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMembers_IncludeDescendantsAndOrphans(t *testing.T) {
	t.Parallel()
	p := func(pid, parent int, started uint64) Process { return Process{ID: ID{pid, started}, Parent: parent} }
	command := p(10, 5, 100)
	f := &Family{started: 100, known: map[ID]bool{command.ID: true}}
	pids := func(all ...Process) (found []int) {
		for _, member := range f.membersAmong(all, func(pid int) bool { return pid >= 20 }) {
			found = append(found, member.PID)
		}
		return found
	}
	zombie := p(13, 10, 103)
	zombie.isZombie = true
	ofEarlierRun := p(21, 1, 99)

	require.ElementsMatch(t, []int{10, 11, 12, 20},
		pids(p(12, 11, 102), p(11, 10, 101), command, zombie, p(14, 5, 104), p(20, 1, 105), ofEarlierRun))
	require.ElementsMatch(t, []int{12}, pids(p(12, 1, 102), p(11, 1, 200)), "11 is now another process")
}
