package discovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

// apiServer is the API under test. Like nginx, it runs in its own process.
type apiServer struct {
	address string
	process *program.Process
	stdin   io.Closer
	stdout  output.Log // the address, once it listens
}

func startAPIServer(ctx context.Context, size int) (*apiServer, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	args := []string{ServeCommand, "-size", strconv.Itoa(size)}
	if dir := os.Getenv(runner.ProfileEnv); dir != "" {
		args = append(args, "-profile", filepath.Join(dir, fmt.Sprintf("discovery-server-%d.cpu", size)))
	}
	s, cmd := new(apiServer), exec.Command(self, args...) //nolint:gosec // stopped by close
	cmd.Stdout, cmd.Stderr = &s.stdout, os.Stderr
	if s.stdin, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if s.process, err = program.Start(ServeCommand, cmd, new(output.Log)); err != nil {
		return nil, err
	}
	if err := s.process.WaitUntil(ctx, program.StartTimeout, s.checkReady); err != nil {
		return nil, errors.Join(err, s.close())
	}
	return s, nil
}

// checkReady returns an error until discovery has loaded its list.
func (s *apiServer) checkReady(ctx context.Context) error {
	var listening bool
	if s.address, _, listening = strings.Cut(s.stdout.String(), "\n"); !listening {
		return errors.New("it has not printed its address")
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.address+"/v1/discovery?format=txt", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("discovery returns %s", resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}

func (s *apiServer) cpuTime() (time.Duration, error) {
	u, err := usage.Of(s.process.PID())
	return u.CPU(), err
}

func (s *apiServer) close() error {
	return errors.Join(s.stdin.Close(), s.process.Wait(program.StopTimeout))
}
