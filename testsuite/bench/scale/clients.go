package scale

import (
	"bufio"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/bench/proxyfarm"
)

// tunnelInterval is the pause between the tunnels through one gateway. A Pool drains a quarter of its
// members at a time, so a gateway that still lists them chooses one about every half second.
const tunnelInterval = 20 * time.Millisecond

// withClients calls do while each gateway opens tunnels through the rotating Pools, and each API has
// a long poll. A failed request is an error.
func (fx *fixture) withClients(ctx context.Context, do func(context.Context) error) error {
	return fx.repeatDuring(ctx, do, func(p process) func(context.Context) error {
		n, etag := 0, ""
		return func(ctx context.Context) (err error) {
			if p.role == roleAPI {
				_, etag, err = discover(ctx, p, poolName(0), etag)
				return err
			}
			n++
			_ = sleep.For(ctx, tunnelInterval)
			return tunnel(ctx, p, poolName(n%rotatingPools))
		}
	})
}

// repeatDuring repeats a step for each gateway and API until do returns or a step fails.
func (fx *fixture) repeatDuring(
	ctx context.Context, do func(context.Context) error, newStep func(process) func(context.Context) error,
) error {
	group, ctx := errgroup.WithContext(ctx)
	running, stop := context.WithCancel(ctx)
	for _, p := range fx.views() {
		step := newStep(p)
		group.Go(func() error {
			for {
				if err := step(running); running.Err() != nil {
					return nil
				} else if err != nil {
					return fmt.Errorf("%s: %w", p.Name, err)
				}
			}
		})
	}
	group.Go(func() error {
		defer stop()
		return do(ctx)
	})
	return group.Wait()
}

// tunnel opens a tunnel through a member of a Pool, and closes it.
func tunnel(ctx context.Context, gateway process, pool string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", gateway.address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	login := base64.StdEncoding.EncodeToString([]byte("pool-" + pool + ":x"))
	const request = "CONNECT %[1]s HTTP/1.1\r\nHost: %[1]s\r\nProxy-Authorization: Basic %[2]s\r\n\r\n"
	if _, err := fmt.Fprintf(conn, request, proxyfarm.Site, login); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // the body is the tunnel
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("tunnel through %s: %s %v", pool, resp.Status, resp.Header)
	}
	return err
}

// discover lists a Pool's members. With an ETag it waits for a change, and the list is empty if none comes.
func discover(ctx context.Context, api process, pool, etag string) (list v1.Discovery, next string, _ error) {
	url := "http://" + api.address + "/v1/discovery?wait=30s&pool=" + pool
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return list, "", err
	}
	if etag != "" {
		r.Header.Set("If-None-Match", etag)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return list, "", err
	}
	defer func() { _ = resp.Body.Close() }()
	switch resp.StatusCode {
	case http.StatusNotModified:
		return list, etag, nil
	case http.StatusOK:
		err = json.NewDecoder(resp.Body).Decode(&list)
		return list, resp.Header.Get("ETag"), err
	default:
		return list, "", fmt.Errorf("GET %s: %s", url, resp.Status)
	}
}
