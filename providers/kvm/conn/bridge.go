package conn

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
)

const (
	maxStderr = 300         // bytes quoted in errors
	exitWait  = time.Second // wait for the exit status after EOF
)

var errNoCommand = errors.New("sshd refused to run the command")

// openBridge opens a byte stream to libvirt's socket.
func (h *Host) openBridge(client *ssh.Client) (io.ReadWriteCloser, error) {
	if h.config.Bridge == BridgeCommand {
		return newCommand(client, h.config.Command)
	}
	return client.Dial("unix", h.config.Socket)
}

// command is a remote process that relays its stdin and stdout to libvirt's socket.
type command struct {
	io.Reader
	io.WriteCloser
	session *ssh.Session
	stderr  *limitedBuffer
	exited  chan struct{}
	exitErr error
}

func newCommand(client *ssh.Client, line string) (*command, error) {
	session, err := client.NewSession()
	if err != nil {
		return nil, err
	}
	c := &command{session: session, stderr: &limitedBuffer{}, exited: make(chan struct{})}
	session.Stderr = c.stderr
	c.WriteCloser, _ = session.StdinPipe() // both pipes fail only if requested twice
	c.Reader, _ = session.StdoutPipe()
	if err := session.Start(line); err != nil {
		_ = session.Close()
		if strings.HasPrefix(err.Error(), "ssh: command ") { // x/crypto/ssh has no type for this error
			err = fmt.Errorf("%w: %w", errNoCommand, err)
		}
		return nil, err
	}
	go func() {
		c.exitErr = session.Wait()
		close(c.exited)
	}()
	return c, nil
}

// Read replaces io.EOF with the command's exit status and stderr, if available.
func (c *command) Read(p []byte) (int, error) {
	n, err := c.Reader.Read(p)
	if n > 0 || !errors.Is(err, io.EOF) {
		return n, err
	}
	select {
	case <-c.exited:
		return 0, fmt.Errorf("the command exited: %w", c.exitError())
	case <-time.After(exitWait):
		return 0, err
	}
}

func (c *command) exitError() error {
	err := c.exitErr
	if err == nil {
		err = io.EOF
	}
	if stderr := c.stderr.String(); stderr != "" {
		return fmt.Errorf("%w: stderr: %q", err, stderr)
	}
	return err
}

// Close ends the session.
func (c *command) Close() error { return c.session.Close() }

// limitedBuffer keeps the first maxStderr bytes written to it.
type limitedBuffer struct {
	mu  sync.Mutex
	buf []byte
}

func (b *limitedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.buf = append(b.buf, p[:min(len(p), maxStderr-len(b.buf))]...)
	return len(p), nil
}

func (b *limitedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return string(b.buf)
}
