package runner

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWait_LetsAPipelineTakeTheCrawlersLastOutput(t *testing.T) {
	t.Parallel()
	s := startScript(t, `sh -c '. ./crawler.sh; echo last item' | (echo >reading; exec sort >items)`)
	s.await("reading", "\n")
	s.waitWithin(limits{})
	s.signals <- syscall.SIGTERM
	s.await("notes", "signal")
	s.letFinish()
	<-s.ended
	require.Equal(t, "last item\n", s.read("items"))
}

func TestWait_ReachesACrawlerThatReadsAPipeOrHasItsOwnSession(t *testing.T) {
	t.Parallel()
	// With a trap, the shell goes on waiting for its child.
	for _, script := range []string{"trap : TERM; sleep 1000 | sh crawler.sh", "trap : TERM; setsid sh crawler.sh; true"} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			s := startScript(t, script)
			s.waitWithin(limits{})
			s.signals <- syscall.SIGTERM
			s.await("notes", "signal")
			s.letFinish()
			<-s.ended
			require.Equal(t, "started\nsignal\nfinished\n", s.read("notes"))
		})
	}
}
