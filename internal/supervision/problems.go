package supervision

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// "egressfleet up" serves its list of problems, such as a crashed worker, on a Unix socket. The worker reads the list
// for /v1/status, and "egressfleet status" reads it while no worker answers. A file would not do, because one of the
// problems is a full disk.

const (
	problemsTimeout  = 3 * time.Second
	maxProblemsBytes = 1 << 20
)

// Findings is what a supervisor knows.
type Findings struct {
	Problems []v1.FleetProblem `json:"problems"`
	// Spared are the providers that have, or may have, instances of another copy of the folder.
	Spared []string `json:"spared,omitempty"`
}

// AnswerProblems writes findings to a connection of the socket, and closes it.
func AnswerProblems(conn net.Conn, findings Findings) {
	defer conn.Close()
	_ = conn.SetWriteDeadline(time.Now().Add(problemsTimeout))
	_ = json.NewEncoder(conn).Encode(findings) // the client reports a failure
}

// AskProblems returns the findings of the supervisor at a socket.
func AskProblems(ctx context.Context, socket string) (Findings, error) {
	ctx, cancel := context.WithTimeout(ctx, problemsTimeout)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err != nil {
		return Findings{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var reply Findings
	err = json.NewDecoder(io.LimitReader(conn, maxProblemsBytes)).Decode(&reply)
	return reply, err
}
