package runlink

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Hello describes a run.
type Hello struct {
	UID   int    `json:"uid"`             // of the only user who may connect to the port
	Token string `json:"token,omitempty"` // the name of the token whose limits apply
	User  string `json:"user,omitempty"`  // a proxy user name
	// The run's CA, in PEM. Both are empty if the run does not intercept.
	Certificate []byte `json:"certificate,omitempty"`
	Key         []byte `json:"key,omitempty"`
	// AwaitExit asks for Waiting and Ready.
	AwaitExit bool `json:"awaitExit,omitempty"`
	// StartBy, if set, is when the run gives up. The wait for further exits must end before that.
	StartBy time.Time `json:"startBy,omitzero"`
	// History is the absolute path of the run's directory in its crawl's history. It is empty without --resume.
	History string `json:"history,omitempty"`
	// Holds are those that earlier workers have sent.
	Holds []Hold `json:"holds,omitempty"`
}

// WindDown says that the command has been asked to end, so that its requests must not wait for long.
type WindDown struct {
	Until time.Time `json:"until"`
	// EndsInKill is set if the command is killed by Until. Otherwise it may survive its signal.
	EndsInKill bool `json:"endsInKill,omitempty"`
}

// IsInForce is false for the zero WindDown.
func (w WindDown) IsInForce() bool { return time.Now().Before(w.Until) }

// update is what a run sends after its Hello.
type update struct {
	WindDown *WindDown `json:"windDown,omitempty"`
	Progress *v1.Run   `json:"progress,omitempty"`
}

// Kind is the meaning of a Message.
type Kind string

// What a worker sends.
const (
	Attached Kind = "attached" // the worker is about to accept on the port
	Waiting  Kind = "waiting"  // Text says what for, in one or more lines
	Ready    Kind = "ready"    // each line of Text is a warning
	Refused  Kind = "refused"  // Text says why
	Counted  Kind = "counted"
	Released Kind = "released"
	Ended    Kind = "ended"
	// Overloaded says in Text that the command's requests time out in a site's queue, and what would fit.
	Overloaded Kind = "overloaded"
	// NoExit says that a request of the command is waiting for a working exit, or has failed for want of one. Text
	// says why there is none. The Counted of the same period follows it.
	NoExit Kind = "noExit"
	// OfHistory has in Text a warning about the run's history. The next worker may repeat it.
	OfHistory Kind = "history"
	// Holding has Holds, which the run must pass on in its next Hello.
	Holding Kind = "holding"
)

// Protocol rises when a run could no longer judge a crawl by the messages of an earlier worker.
const Protocol = 1

// Message is what a worker sends.
type Message struct {
	Protocol int `json:"protocol"` // set by Send

	Kind    Kind     `json:"kind"`
	Text    string   `json:"text,omitempty"`
	Cause   string   `json:"cause,omitempty"`   // with Waiting: what to add to Text if the run gives up
	Traffic *Traffic `json:"traffic,omitempty"` // since the previous Counted
	Holds   []Hold   `json:"holds,omitempty"`   // with Holding
}

// RunSide is a run's end of a link.
type RunSide struct {
	conn    *net.UnixConn
	decoder *json.Decoder
}

// Dial lends port to the worker that listens at path.
func Dial(ctx context.Context, path string, hello Hello, port *net.TCPListener) (*RunSide, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	unixConn, _ := conn.(*net.UnixConn)
	err = sendListener(unixConn, port)
	if err == nil {
		err = json.NewEncoder(conn).Encode(hello)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return &RunSide{conn: unixConn, decoder: json.NewDecoder(conn)}, nil
}

// sendListener sends one byte, which carries a copy of l's descriptor.
func sendListener(conn *net.UnixConn, l *net.TCPListener) error {
	raw, err := l.SyscallConn()
	if err != nil {
		return err
	}
	var sendErr error
	err = raw.Control(func(fd uintptr) {
		_, _, sendErr = conn.WriteMsgUnix([]byte{'\n'}, syscall.UnixRights(int(fd)), nil)
	})
	return errors.Join(err, sendErr)
}

// Receive returns the next message, or false once the link is closed.
func (s *RunSide) Receive() (m Message, ok bool) {
	err := s.decoder.Decode(&m)
	return m, err == nil
}

// WindDown ignores errors. They mean that the link is closed, which Receive reports.
func (s *RunSide) WindDown(w WindDown) { _ = json.NewEncoder(s.conn).Encode(update{WindDown: &w}) }

// Report tells the worker what the command has got so far. It ignores errors, as WindDown does.
func (s *RunSide) Report(progress v1.Run) {
	_ = json.NewEncoder(s.conn).Encode(update{Progress: &progress})
}

// End tells the worker that the run is over. Its last messages can still be received.
func (s *RunSide) End() { _ = s.conn.CloseWrite() }

// Close ends the link for both sides.
func (s *RunSide) Close() { _ = s.conn.Close() }

// WorkerSide is a worker's end of a link. Its methods are safe for concurrent use.
type WorkerSide struct {
	Hello Hello
	Port  net.Listener // the caller must close it

	conn     *net.UnixConn
	decoder  *json.Decoder
	sending  sync.Mutex
	progress atomic.Pointer[v1.Run] // nil until the first Report
}

// Accept reads what Dial has sent.
func Accept(conn *net.UnixConn) (*WorkerSide, error) {
	port, err := receiveListener(conn)
	if err != nil {
		return nil, err
	}
	s := &WorkerSide{Port: port, conn: conn, decoder: json.NewDecoder(conn)}
	if err := s.decoder.Decode(&s.Hello); err != nil {
		_ = port.Close()
		return nil, errors.New("the run has not described itself") // the decoder's error could quote the key
	}
	return s, nil
}

func receiveListener(conn *net.UnixConn) (net.Listener, error) {
	const descriptorBytes = 4
	control := make([]byte, syscall.CmsgSpace(descriptorBytes))
	_, controlBytes, _, _, err := conn.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, err
	}
	messages, err := syscall.ParseSocketControlMessage(control[:controlBytes])
	if err != nil || len(messages) == 0 {
		return nil, errors.New("the run's port has not arrived")
	}
	descriptors, err := syscall.ParseUnixRights(&messages[0])
	if err != nil || len(descriptors) == 0 {
		return nil, errors.New("the run's port has not arrived")
	}
	file := os.NewFile(uintptr(descriptors[0]), "the run's port")
	defer file.Close()
	l, err := net.FileListener(file)
	if err != nil {
		return nil, fmt.Errorf("the run's port: %w", err)
	}
	return l, nil
}

// Send ignores errors. They mean that the run has exited, which AwaitEnd reports.
func (s *WorkerSide) Send(m Message) {
	m.Protocol = Protocol
	s.sending.Lock()
	defer s.sending.Unlock()
	_ = json.NewEncoder(s.conn).Encode(m)
}

// AwaitEnd returns once the run is over, or the connection has been closed. Until then, it passes on each WindDown,
// and keeps the latest report for Progress. Call it once.
func (s *WorkerSide) AwaitEnd(windDown func(WindDown)) {
	for {
		var next update
		if err := s.decoder.Decode(&next); err != nil {
			return
		}
		if next.WindDown != nil {
			windDown(*next.WindDown)
		}
		if next.Progress != nil {
			s.progress.Store(next.Progress)
		}
	}
}

// Progress returns the latest report that AwaitEnd has read. There is none before the run's command starts, and none
// from a run of release 0.10.0 or older.
func (s *WorkerSide) Progress() (progress v1.Run, hasReported bool) {
	latest := s.progress.Load()
	if latest == nil {
		return v1.Run{}, false
	}
	return *latest, true
}
