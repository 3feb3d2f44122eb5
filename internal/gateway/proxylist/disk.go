package proxylist

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"syscall"

	"github.com/cespare/xxhash/v2"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

// diskSource follows a file. It compares content, since an edit can keep the size and the mtime,
// and does so by digest, so that an unchanged file takes no memory.
type diskSource struct {
	path     string
	tried    bool   // load has been called
	lastRead uint64 // digest at the previous read
	parsed   uint64 // digest of the last content parsed
	parseErr error  // of that content
}

// load parses new content only once two consecutive calls have read it, because the file may be
// half written. The calls are a second apart, so this is the rule of package reload. The first load cannot wait.
func (s *diskSource) load(_ context.Context, p parser, _ int) (*list, error) {
	isReload := s.tried
	s.tried = true
	previous := s.lastRead
	s.lastRead = 0

	file, err := s.open()
	if err != nil {
		return nil, err
	}
	defer file.Close()

	digest := xxhash.New()
	if _, err := io.Copy(digest, io.NewSectionReader(file, 0, maxFileBytes+1)); err != nil {
		return nil, err
	}
	s.lastRead = digest.Sum64()
	switch {
	case isReload && s.lastRead != previous:
		return nil, errNotDue
	case s.lastRead == s.parsed:
		return nil, s.parseErr
	}

	content, err := limitfile.ReadAll(file, "the file", maxFileBytes)
	if err != nil {
		return nil, err
	}
	s.lastRead = xxhash.Sum64(content)
	if isReload && s.lastRead != previous {
		return nil, errNotDue
	}

	l, err := p.parse(content)
	s.parsed = s.lastRead
	s.parseErr = err
	return l, err
}

func (s *diskSource) open() (*os.File, error) {
	// Without O_NONBLOCK, opening a FIFO waits for a writer.
	file, err := os.OpenFile(s.path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, cmp.Or(errors.Unwrap(err), err) // callers add the path
	}
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		_ = file.Close()
		return nil, cmp.Or(err, errors.New("not a regular file; save the list to a file"))
	}
	return file, nil
}
