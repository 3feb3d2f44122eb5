package h1client

import (
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/internal/http1"
)

const (
	// continueTimeout is how long a body waits for 100 Continue, which not every server sends.
	continueTimeout  = time.Second
	uploadBufferSize = 32 << 10
)

// upload sends a request's body while the response is being read.
type upload struct {
	wanted chan bool // gets the server's first answer to the head
}

func startUpload(c *Conn, req *http.Request) *upload {
	u := &upload{wanted: make(chan bool, 1)}
	expectsContinue := http1.ExpectsContinue(req)
	go func() {
		defer req.Body.Close()
		if expectsContinue {
			if wanted := u.awaitAnswer(c); !wanted {
				return
			}
		}
		if err := u.send(c, req); err != nil {
			_ = c.fail(err)
		}
	}()
	return u
}

func (u *upload) answer(wanted bool) {
	select {
	case u.wanted <- wanted:
	default:
	}
}

func (u *upload) awaitAnswer(c *Conn) (wanted bool) {
	select {
	case wanted = <-u.wanted:
		return wanted
	case <-time.After(continueTimeout):
		return true
	case <-c.closed:
		return false
	}
}

// send returns an error only if the body is at fault. A failed write must not end the exchange: a server that refuses
// an upload may close at once, and its response is still to be read.
func (u *upload) send(c *Conn, req *http.Request) error {
	size := int64(uploadBufferSize)
	if req.ContentLength > 0 {
		size = min(size, req.ContentLength)
	}
	buffer := make([]byte, size)
	body := http1.NewBodyWriter(c.out, req.ContentLength)
	for {
		n, err := req.Body.Read(buffer)
		if _, writeErr := body.Write(buffer[:n]); errors.Is(writeErr, http.ErrContentLength) {
			return writeErr
		}
		isLast := errors.Is(err, io.EOF)
		if isLast {
			err = body.End(req.Trailer)
		}
		if err != nil {
			return err
		}
		serverClosed := c.out.Flush() != nil
		if serverClosed || isLast {
			return nil
		}
	}
}
