package relay

import (
	"cmp"
	"errors"
	"io"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	pipeSize = 1 << 20 // the default of fs.pipe-max-size
	// maxPipes bounds the descriptors used for splicing, and takes half of the default
	// fs.pipe-user-pages-soft. io.Copy would keep a pipe per stream until garbage collection.
	maxPipes = 32
)

var pipeSlots = make(chan struct{}, maxPipes)

// copy returns the read error, io.EOF or errWrite. On bare TCP it borrows a buffer only while there
// are bytes to copy, and a full buffer starts a burst of splicing.
func (s *stream) copy() error {
	src := RawConn(s.src)
	if src == nil {
		return s.copyPortable()
	}
	var r socketRead
	try := r.try
	for {
		if err := src.Read(try); err != nil {
			return err
		}
		if r.n <= 0 {
			return cmp.Or(r.err, io.EOF)
		}
		countDirect(s.src, r.n)
		err := s.forward((*r.buf)[:r.n])
		buffers.put(r.buf)
		r.buf = nil
		if err == nil && r.n == bufferSize {
			err = s.splice(src)
		}
		if err != nil {
			return err
		}
	}
}

// socketRead is the result of a non-blocking read. It holds a borrowed buffer if n is positive.
type socketRead struct {
	buf *[]byte
	n   int
	err error
}

func (r *socketRead) try(fd uintptr) (done bool) {
	buf := buffers.get()
	for r.err = unix.EINTR; errors.Is(r.err, unix.EINTR); {
		r.n, r.err = unix.Read(int(fd), *buf)
	}
	if r.n > 0 {
		r.buf = buf
		return true
	}
	buffers.put(buf)
	return !errors.Is(r.err, unix.EAGAIN)
}

// splice moves bytes inside the kernel for one burst. It does nothing if no pipe is available.
func (s *stream) splice(src syscall.RawConn) error {
	dst := RawConn(s.dst)
	if dst == nil || !s.maySplice() {
		return nil
	}
	select {
	case pipeSlots <- struct{}{}:
		defer func() { <-pipeSlots }()
	default:
		return nil
	}
	var p pipe
	if unix.Pipe2(p.fds[:], unix.O_CLOEXEC|unix.O_NONBLOCK) != nil {
		return nil
	}
	defer p.close()
	_, _ = unix.FcntlInt(uintptr(p.fds[0]), unix.F_SETPIPE_SZ, pipeSize) // a smaller pipe is only slower
	return s.burst(func() error { return s.spliceThrough(&p, src, dst) })
}

func (s *stream) spliceThrough(p *pipe, src, dst syscall.RawConn) error {
	drain := p.drain
	fill := func(socket uintptr) (done bool) {
		if !s.maySplice() { // checked after each wait, because the next data may end a response
			p.n = 0
			p.err = nil
			return true
		}
		return p.fill(socket)
	}
	for {
		if err := src.Read(fill); err != nil {
			return err
		}
		if p.unsupported() {
			return nil
		}
		if p.n == 0 {
			return p.err // nil at EOF, which the next read reports
		}
		countDirect(s.src, p.n)
		if admitted, err := s.forwardPipe(p, dst, drain); !admitted || err != nil {
			return err
		}
	}
}

// maySplice reports whether s can do without seeing its bytes.
func (s *stream) maySplice() bool {
	if s == &s.pair.up {
		return !s.pair.closer.requests.needsData() // only this stream changes that
	}
	return !s.pair.closer.engaged.Load()
}

// forwardPipe is forward for the bytes in p.
func (s *stream) forwardPipe(p *pipe, dst syscall.RawConn, drain func(uintptr) bool) (admitted bool, err error) {
	if c := &s.pair.closer; s == &s.pair.down {
		c.out.Lock()
		defer c.out.Unlock()
		defer c.delivered()
		admitted = c.admitFromSite(nil, p.n)
	} else {
		admitted = c.admitFromClient(nil, p.n)
	}
	for left := p.n; admitted && left > 0 && err == nil; left -= p.n {
		s.writing.Store(true)
		if err := dst.Write(drain); err != nil {
			return true, s.wrote(0, err)
		}
		countDirect(s.dst, p.n)
		err = s.wrote(p.n, p.err)
	}
	return admitted, err
}

// pipe is a kernel pipe and the result of the latest splice.
type pipe struct {
	fds [2]int
	n   int
	err error
}

func (p *pipe) fill(socket uintptr) (done bool)  { return p.splice(int(socket), p.fds[1]) }
func (p *pipe) drain(socket uintptr) (done bool) { return p.splice(p.fds[0], int(socket)) }

func (p *pipe) splice(from, to int) (done bool) {
	for {
		n, err := unix.Splice(from, nil, to, nil, pipeSize, unix.SPLICE_F_NONBLOCK)
		if !errors.Is(err, unix.EINTR) {
			p.n, p.err = max(int(n), 0), err
			return !errors.Is(err, unix.EAGAIN)
		}
	}
}

// unsupported reports whether the kernel or a sandbox refused the splice call.
func (p *pipe) unsupported() bool {
	return errors.Is(p.err, unix.EINVAL) || errors.Is(p.err, unix.ENOSYS) || errors.Is(p.err, unix.EPERM)
}

func (p *pipe) close() {
	_ = unix.Close(p.fds[0])
	_ = unix.Close(p.fds[1])
}
