// Command gcefaked serves a fake Compute Engine for use as a gcp provider's endpoint. POST
// /admin/<fault> injects faults, and -guests runs a forward proxy for each instance. See
// docs/internals/gcefake.md.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:8090", "host:port to listen on")
	project := flag.String("project", gcefake.CapturedProject, "project ID to serve")
	task := flag.Duration("task", 2*time.Second, "duration of an operation; instance state changes scale with it")
	withGuests := flag.Bool("guests", false, "give each instance a loopback address and run a forward proxy on it")
	flag.Parse()
	s := gcefake.New(gcefake.Options{Projects: []string{*project}, Pace: gcefake.Pace{
		Pending: *task / 4, Running: *task, Provisioning: *task / 2, Staging: *task / 2,
		Stopping: *task, Deprovisioning: *task / 2,
	}})
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if err := run(ctx, s, *listen, *withGuests); err != nil {
		fmt.Fprintln(os.Stderr, "gcefaked:", err)
		stop()
		os.Exit(1)
	}
	stop()
}

// run serves until ctx is done and all guests have exited.
func run(ctx context.Context, s *gcefake.Server, addr string, withGuests bool) error {
	ctx, stop := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	if withGuests {
		wg.Go(prepareGuests(ctx, s))
	}
	mux := http.NewServeMux()
	mux.Handle("/", s)
	mux.Handle("POST /admin/{fault}", admin(s))
	srv := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	context.AfterFunc(ctx, func() { _ = srv.Close() })
	fmt.Println("Compute Engine on http://" + l.Addr().String())
	if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// admin injects the fault named in the URL. The late and answer faults take a name from
// testdata, such as op-quota or get-429, and apply once, unless late is given times.
func admin(s *gcefake.Server) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		defer func() { // Captured and Failed panic on an unknown name
			if cause := recover(); cause != nil {
				http.Error(w, fmt.Sprint(cause), http.StatusBadRequest)
			}
		}()
		value := r.URL.Query().Get
		switch fault := r.PathValue("fault"); fault {
		case "stockout":
			s.Zone(value("zone")).Stockout(gcefake.SoldOutLate)
		case "cut":
			s.Zone(value("zone")).CutOff()
		case "preempt":
			s.Instance(gcefake.Place{Zone: value("zone"), Name: value("name")}).Preempt()
		case "late":
			times, err := strconv.Atoi(cmp.Or(value("times"), "1"))
			if err != nil || times < 0 {
				http.Error(w, fmt.Sprintf("times: %q is not a count; use 1 or more, or 0 for until heal", value("times")),
					http.StatusBadRequest)
				return
			}
			s.FailLate(gcefake.Late{
				Method: value("method"), Name: value("name"), Times: times,
				Failure: gcefake.Failed(value("failure"), "", "", ""),
			})
		case "answer":
			s.Inject(gcefake.Fault{Method: value("method"), Times: 1, Answer: gcefake.Captured(value("case"))})
		case "heal":
			s.Heal()
		default:
			http.Error(w, "unknown fault: "+fault, http.StatusNotFound)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	}
}
