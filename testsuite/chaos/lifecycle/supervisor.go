package lifecycle

import (
	"bufio"
	"context"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	workers              = 2
	minUptime, maxUptime = 3 * time.Second, 9 * time.Second
	maxDowntime          = 1500 * time.Millisecond
)

// supervisor repeatedly starts and kills one worker process.
type supervisor struct {
	args   []string
	log    string
	random *rand.Rand
	kills  *atomic.Int64
}

func newSupervisor(i int, dir string, args []string, random *rand.Rand, kills *atomic.Int64) *supervisor {
	return &supervisor{
		args: args, random: random, kills: kills, log: filepath.Join(dir, "worker-"+strconv.Itoa(i)+".log"),
	}
}

// run keeps a worker running until ctx is done, killing it at random until faultsDone is closed.
func (s *supervisor) run(ctx context.Context, faultsDone <-chan struct{}) error {
	for ctx.Err() == nil {
		if err := s.runOnce(ctx, faultsDone); err != nil {
			return err
		}
		select {
		case <-time.After(s.randomDuration(0, maxDowntime)):
		case <-faultsDone:
		case <-ctx.Done():
		}
	}
	return nil
}

// runOnce runs one worker until it is killed or exits.
func (s *supervisor) runOnce(ctx context.Context, faultsDone <-chan struct{}) error {
	p, err := s.start()
	if err != nil {
		return err
	}
	defer p.kill()
	select {
	case <-time.After(s.randomDuration(minUptime, maxUptime)):
		if p.ready.Load() {
			s.kills.Add(1)
		}
		return nil
	case <-faultsDone:
	case <-p.exited:
		return nil
	case <-ctx.Done():
		return nil
	}
	select {
	case <-p.exited:
	case <-ctx.Done():
	}
	return nil
}

func (s *supervisor) randomDuration(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(s.random.Int64N(int64(hi-lo)))
}

// process is a worker subprocess.
type process struct {
	cmd    *exec.Cmd
	ready  atomic.Bool
	exited chan struct{}
}

// start runs this program as a worker. Its stdin is a pipe that closes when this process exits.
func (s *supervisor) start() (*process, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	log, err := os.OpenFile(s.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	p := &process{cmd: exec.Command(self, s.args...), exited: make(chan struct{})} //nolint:noctx,gosec // stopped by kill
	p.cmd.Stderr = log
	if _, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	stdout, err := p.cmd.StdoutPipe()
	if err == nil {
		err = p.cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	go func() {
		defer close(p.exited)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			p.ready.Store(p.ready.Load() || lines.Text() == readyLine)
		}
		_ = p.cmd.Wait()
	}()
	return p, nil
}

// kill simulates a crash and waits for the process to exit.
func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	<-p.exited
}
