package discovery

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime/pprof"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/testsuite/bench/stubfleet"
)

// ServeCommand is the subcommand that runs ServeMain.
const ServeCommand = "serve-discovery"

// ServeMain prints its listen address and serves the API until ctx is done or stdin closes.
func ServeMain(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet(ServeCommand, flag.ContinueOnError)
	size := flags.Int("size", 0, "number of proxies")
	profile := flags.String("profile", "", "CPU profile file")
	if err := flags.Parse(args); err != nil {
		return err
	}
	stop, err := startProfile(*profile)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { _, _ = io.Copy(io.Discard, os.Stdin); cancel() }() // exit with the parent
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	source, err := newMemoFleet(stubfleet.Proxies(*size))
	if err != nil {
		return err
	}
	// Log at info level, as the worker does.
	log := telemetry.NewLogger(io.Discard, slog.LevelInfo, false)
	options := server.Options{Logger: log, Metrics: prometheus.NewRegistry()}
	s := server.New(source, options) //nolint:contextcheck // per-request contexts
	_, _ = fmt.Fprintln(out, l.Addr())
	return errors.Join(s.Run(ctx, l), stop())
}

func startProfile(path string) (stop func() error, err error) {
	if path == "" {
		return func() error { return nil }, nil
	}
	file, err := os.Create(path) //nolint:gosec // a path chosen by the user
	if err != nil {
		return nil, err
	}
	return func() error { pprof.StopCPUProfile(); return file.Close() }, pprof.StartCPUProfile(file)
}

// oneIn is the share of proxies that change between refreshes. An idle fleet would need no
// rendering at all, so this is pessimistic.
const oneIn = 100

// memoFleet is a read-only fleet of encoded proxies. Like the real client, it decodes those that
// have changed.
type memoFleet struct {
	server.Fleet
	raw      [][]byte
	decoded  []*v1.Proxy
	revision int64
}

func newMemoFleet(proxies []v1.Proxy) (*memoFleet, error) {
	m := &memoFleet{decoded: make([]*v1.Proxy, len(proxies))}
	for i, p := range proxies {
		raw, err := json.Marshal(p)
		if err != nil {
			return nil, err
		}
		m.raw = append(m.raw, raw)
		if err := m.decode(i); err != nil {
			return nil, err
		}
	}
	return m, nil
}

func (m *memoFleet) decode(i int) error {
	m.decoded[i] = new(v1.Proxy) // the previous list still uses the old value
	return json.Unmarshal(m.raw[i], m.decoded[i])
}

// Follow decodes the next share of proxies. It is not safe for concurrent use.
func (m *memoFleet) Follow(context.Context) (fleet.Listing, error) {
	m.revision++
	for i := int(m.revision) % oneIn; i < len(m.raw); i += oneIn {
		if err := m.decode(i); err != nil {
			return fleet.Listing{}, err
		}
	}
	return fleet.Listing{Revision: m.revision, Proxies: slices.Clone(m.decoded)}, nil
}

// Bans returns an empty list.
func (*memoFleet) Bans(context.Context, int64) (fleet.Bans, error) { return fleet.Bans{}, nil }

// SendFeedback does nothing.
func (*memoFleet) SendFeedback(context.Context, fleet.FeedbackBatch) error { return nil }
