package supervision

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/config"
)

// Variable is set to "1" for a worker that has a supervisor.
const Variable = "EGRESSFLEET_SUPERVISED"

// A worker inherits its end of the link, then the sockets of Start, and then its lock.
const (
	linkDescriptor        = 3
	firstSocketDescriptor = 4
)

// Kind is the meaning of a Message.
type Kind string

// What a supervisor sends after Start.
const (
	HandOver Kind = "handOver"
	Serve    Kind = "serve"
	// CheckExits gets one answer of the same kind, whose Text says what is missing, if anything.
	CheckExits Kind = "checkExits"
)

// What a worker sends.
const (
	Waiting  Kind = "waiting" // Text is what its startup needs next
	Prepared Kind = "prepared"
	Released Kind = "released"
	Faults   Kind = "faults" // once, before Ready; Report has the faults of the files that it has started with
	Ready    Kind = "ready"
	Listed   Kind = "listed" // its list of upstreams has loaded
	Edited   Kind = "edited" // Settings is the latest text of the settings file that it has applied
	Notice   Kind = "notice" // Text is for the user
	Failed   Kind = "failed" // Text is why it is about to exit
	Status   Kind = "status" // every StatusInterval and after an edit, if Start has a ProblemsSocket
)

// Message is any message after Start.
type Message struct {
	Kind     Kind   `json:"kind"`
	Text     string `json:"text,omitempty"`
	Settings []byte `json:"settings,omitempty"`
	Report   Report `json:"report,omitzero"` // of Status and Faults
	Exits    Exits  `json:"exits,omitzero"`  // of CheckExits
}

// Exits is the number of exits that a gateway must get an answer from, of one Pool or one proxy. If it names neither,
// any one exit will do, and with a Count of 0, so will a gateway that expects none.
type Exits struct {
	Namespace string `json:"namespace,omitempty"`
	Pool      string `json:"pool,omitempty"`
	Proxy     string `json:"proxy,omitempty"`
	Count     int    `json:"count,omitempty"`
}

// StatusInterval is how often a worker reports the status of the fleet.
const StatusInterval = 15 * time.Second

// Report is the part of the fleet's status that a supervisor announces.
type Report struct {
	Problems []v1.FleetProblem `json:"problems,omitempty"`
	// Stale is true if the fleet could not be read from Temporal, so that problems may be missing.
	Stale bool `json:"stale,omitempty"`
}

// Start is the supervisor's first message.
type Start struct {
	// Sockets has the configured host:port of each inherited socket.
	Sockets []string `json:"sockets,omitempty"`
	// Lock is true if a locked file follows the sockets. The worker holds it until it exits, so that "egressfleet down"
	// can wait for a worker whose supervisor was killed.
	Lock bool `json:"lock,omitempty"`
	// Settings, if set, replaces the text of the settings file.
	Settings []byte `json:"settings,omitempty"`
	// Edited is set for a worker that follows a crash or a failed start, to the latest text that a worker has applied.
	// Such a worker takes the settings that apply while running from the file, or from Edited if the file is invalid.
	// It thus comes back even then, and applies no edit that awaits a restart.
	Edited []byte `json:"edited,omitempty"`
	// Failed is set if Settings are the last good ones.
	Failed config.FailedStart `json:"failed,omitzero"`
	// Standby is set if another worker is serving.
	Standby bool `json:"standby,omitempty"`
	// AwaitList delays Prepared until the list of upstreams has loaded, because the other worker has its own.
	AwaitList bool `json:"awaitList,omitempty"`
	// MemoryFile, if set, is where the worker keeps its reload.Memory, instead of in gateway.stateDir.
	MemoryFile string `json:"memoryFile,omitempty"`
	// IgnoresMemory is set for the first worker of a new fleet, which must not start from the last good files.
	IgnoresMemory bool `json:"ignoresMemory,omitempty"`
	// ProblemsSocket, if set, is the path for AskProblems.
	ProblemsSocket string `json:"problemsSocket,omitempty"`
	// RunsSocket, if set, is the path at which the gateway listens for package runlink.
	RunsSocket string `json:"runsSocket,omitempty"`
	// ProviderFlagsDir, if set, is the directory of the ProviderFlags that the worker must obey.
	ProviderFlagsDir string `json:"providerFlagsDir,omitempty"`
}

// StateDir returns a directory that outlasts the worker, or "". Only the supervisor's workers use it.
func (s Start) StateDir() string {
	if s.MemoryFile == "" {
		return ""
	}
	return filepath.Dir(s.MemoryFile)
}

// Link is one end of the connection. Send and Close are safe for concurrent use.
type Link struct {
	conn    net.Conn
	decoder *json.Decoder

	mu      sync.Mutex
	encoder *json.Encoder
}

// NewLink returns a link on conn.
func NewLink(conn net.Conn) *Link {
	return &Link{conn: conn, decoder: json.NewDecoder(conn), encoder: json.NewEncoder(conn)}
}

// linkOf closes f, whose copy in the link no further child inherits.
func linkOf(f *os.File) (*Link, error) {
	defer f.Close()
	conn, err := net.FileConn(f)
	if err != nil {
		return nil, err
	}
	return NewLink(conn), nil
}

// Pair returns a supervisor's link, and the first extra file for its worker. Close that once the worker has started.
func Pair() (_ *Link, workerEnd *os.File, _ error) {
	syscall.ForkLock.RLock() // or another child could inherit the descriptors
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(ends[0])
		syscall.CloseOnExec(ends[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	workerEnd = os.NewFile(uintptr(ends[1]), "link")
	link, err := linkOf(os.NewFile(uintptr(ends[0]), "link"))
	if err != nil {
		return nil, nil, errors.Join(err, workerEnd.Close())
	}
	return link, workerEnd, nil
}

// SendStart must precede Send.
func (l *Link) SendStart(s Start) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.encoder.Encode(s) // as in Send
}

// Send ignores errors. They mean that the peer has exited, which Receive reports.
func (l *Link) Send(m Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.encoder.Encode(m)
}

// Receive returns the next message, or false once the link is closed.
func (l *Link) Receive() (m Message, ok bool) {
	err := l.decoder.Decode(&m)
	return m, err == nil
}

// Close ends the link for both sides.
func (l *Link) Close() { _ = l.conn.Close() }

// Supervisor is what a worker has inherited.
type Supervisor struct {
	*Link
	Start     Start
	Listeners map[string]net.Listener // by their address in Start.Sockets
}

// Inherit returns this process's supervisor, or nil if it has none. Call it before starting any child, which would
// otherwise inherit the sockets and keep their ports open.
func Inherit() (*Supervisor, error) {
	if os.Getenv(Variable) != "1" {
		return nil, nil //nolint:nilnil // a supervisor is optional
	}
	_ = os.Unsetenv(Variable)
	link, err := linkOf(os.NewFile(linkDescriptor, "link"))
	if err != nil {
		return nil, fmt.Errorf("%s is only for \"egressfleet up\" to set; unset it: %w", Variable, err)
	}
	s := &Supervisor{Link: link, Listeners: map[string]net.Listener{}}
	if err := link.decoder.Decode(&s.Start); err != nil {
		return nil, fmt.Errorf("the supervisor sent no instructions: %w", err)
	}
	for i, address := range s.Start.Sockets {
		f := os.NewFile(uintptr(firstSocketDescriptor+i), address)
		s.Listeners[address], err = net.FileListener(f)
		_ = f.Close()
		if err != nil {
			return nil, fmt.Errorf("the inherited socket for %s: %w", address, err)
		}
	}
	if s.Start.Lock {
		syscall.CloseOnExec(firstSocketDescriptor + len(s.Start.Sockets))
	}
	return s, nil
}
