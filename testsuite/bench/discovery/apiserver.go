package discovery

import (
	"bufio"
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
	"github.com/egressfleet/egressfleet/testsuite/harness/pause"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

// apiServer is the API under test. Like nginx, it runs in its own process.
type apiServer struct {
	address string
	cmd     *exec.Cmd
	stdin   io.Closer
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
	s := &apiServer{cmd: exec.Command(self, args...)} //nolint:gosec // stopped by close
	s.cmd.Stderr = os.Stderr
	if s.stdin, err = s.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := s.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := s.cmd.Start(); err != nil {
		return nil, err
	}
	first, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		return nil, errors.Join(fmt.Errorf("starting the API with %d proxies: %w", size, err), s.close())
	}
	s.address = strings.TrimSpace(first)
	return s, s.waitReady(ctx)
}

// waitReady waits until discovery has loaded its list.
func (s *apiServer) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.address+"/v1/discovery?format=txt", nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(r)
		if err == nil {
			_ = resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return nil
			}
		}
		if pause.For(ctx, pollInterval) != nil {
			return fmt.Errorf("waiting for the list of %s: %w", s.address, ctx.Err())
		}
	}
}

func (s *apiServer) cpuTime() (time.Duration, error) {
	u, err := usage.Of(s.cmd.Process.Pid)
	return u.CPU(), err
}

func (s *apiServer) close() error {
	return errors.Join(s.stdin.Close(), s.cmd.Wait())
}
