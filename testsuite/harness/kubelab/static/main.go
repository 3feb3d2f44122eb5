// Command static is the only binary in the lab's minimal images. `static pause` holds a Pod's
// namespaces. `static proxy` is a CONNECT proxy on port 3128 that exhausts its memory on GET
// /oom.
package main

import (
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if len(os.Args) > 1 && os.Args[1] == "pause" {
		pause(ctx)
		return
	}
	if err := serve(ctx); !errors.Is(err, http.ErrServerClosed) {
		log.Fatal(err)
	}
}

// pause reaps orphans until ctx is done.
func pause(ctx context.Context) {
	children := make(chan os.Signal, 1)
	signal.Notify(children, syscall.SIGCHLD)
	for {
		select {
		case <-ctx.Done():
			return
		case <-children:
			for pid := 1; pid > 0; {
				pid, _ = syscall.Wait4(-1, nil, syscall.WNOHANG, nil) // an error means no children remain
			}
		}
	}
}

func serve(ctx context.Context) error {
	s := &http.Server{Addr: ":3128", Handler: http.HandlerFunc(handle), ReadHeaderTimeout: time.Minute}
	go func() { <-ctx.Done(); _ = s.Close() }()
	return s.ListenAndServe()
}

func handle(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.Method == http.MethodConnect:
		connect(w, r)
	case r.URL.Path == "/oom":
		exhaustMemory()
	default:
		_, _ = io.WriteString(w, "ok")
	}
}

func connect(w http.ResponseWriter, r *http.Request) {
	up, err := new(net.Dialer).DialContext(r.Context(), "tcp", r.Host)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer up.Close()
	down, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer down.Close()
	_, _ = io.WriteString(down, "HTTP/1.1 200 Connection established\r\n\r\n") // a failure surfaces in io.Copy
	go func() { _, _ = io.Copy(up, buffered); _ = up.Close() }()
	_, _ = io.Copy(down, up)
}

// exhaustMemory allocates and touches memory until the process is killed.
func exhaustMemory() {
	var all [][]byte
	for {
		chunk := make([]byte, 1<<20)
		for i := range chunk {
			chunk[i] = 1
		}
		all = append(all, chunk)
		if len(all) > 1<<20 {
			return
		}
	}
}
