package relay

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net/http"

	"golang.org/x/net/http/httpguts"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// upgrade relays a 101 response and the connection that follows.
func (x *exchange) upgrade(ctx context.Context, res *http.Response) error {
	server, ok := res.Body.(io.ReadWriteCloser)
	if !ok || !IsUpgrade(x.r) || !httpguts.HeaderValuesContainsToken(x.r.Header["Upgrade"], res.Header.Get("Upgrade")) {
		return errors.New("the site switched to a protocol that the client did not offer")
	}
	if !x.upload.complete.Load() {
		return errors.New("the site switched protocols before the end of the request")
	}

	client, early, err := Hijack(x.w)
	if err != nil {
		return err
	}
	x.reportEnd(Whole, nil)
	defer context.AfterFunc(ctx, func() {
		_ = client.Close()
		_ = server.Close()
	})()

	// If either write fails, the tunnel finds that connection broken and ends.
	out := bufio.NewWriter(client)
	http1.WriteResponseHead(out, x.r, res.Status, x.responseHeader(res.Header))
	_ = out.Flush()
	if len(early) > 0 {
		n, _ := server.Write(early)
		x.progress(int64(n), 0)
	}

	x.idle.stop()
	done := make(chan struct{})
	tunnel := Tunnel{IdleTimeout: x.IdleTimeout, HalfCloseTimeout: x.HalfCloseTimeout, Count: x.progress}
	tunnel.newPair(client, server).start(func() { close(done) })
	<-done
	return nil
}
