package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/providers"
)

// stream is the content of an image starting at offset.
type stream struct {
	io.ReadCloser
	offset, total int64
	// validator identifies this version of the content, as in If-Range. It may be empty.
	validator string
}

// open returns the image starting at offset. It starts at 0 instead if the server ignores ranges
// or the content no longer matches validator.
func open(ctx context.Context, client *http.Client, entry Entry, offset int64, validator string) (*stream, error) {
	path, address, err := entry.location()
	if err != nil {
		return nil, &Error{Class: providers.ErrPermanent, Err: err}
	}
	if address == nil {
		return openFile(entry, path, offset, validator)
	}
	s, err := openHTTP(ctx, client, entry, offset, validator)
	if err == nil && s.offset != offset && s.offset != 0 {
		err = errors.Join(entry.errorf(providers.ErrTransient, "requested offset %d but the server sent offset %d",
			offset, s.offset), s.Close())
	}
	if err != nil {
		return nil, err
	}
	return s, nil
}

func openFile(entry Entry, path string, offset int64, validator string) (*stream, error) {
	file, err := os.Open(path) //nolint:gosec // configured path
	if err != nil {
		return nil, entry.errorf(providers.ErrPermanent, "%w", err)
	}
	info, err := file.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = errors.New("not a regular file")
	}
	if err != nil {
		return nil, errors.Join(entry.errorf(providers.ErrPermanent, "%w", err), file.Close())
	}
	s := &stream{ReadCloser: file, total: info.Size(), validator: info.ModTime().UTC().String()}
	fileChanged := validator != "" && validator != s.validator
	if offset > info.Size() || fileChanged {
		return s, nil
	}
	if s.offset, err = file.Seek(offset, io.SeekStart); err != nil {
		return nil, errors.Join(entry.errorf(providers.ErrTransient, "%w", err), file.Close())
	}
	return s, nil
}

func openHTTP(ctx context.Context, client *http.Client, entry Entry, offset int64, validator string) (*stream, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, entry.URL, http.NoBody)
	if err != nil {
		return nil, entry.errorf(providers.ErrPermanent, "%w", stripURL(err))
	}
	req.Header.Set("Accept-Encoding", "identity") // prevent transparent decompression, which changes the digest
	if offset > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-", offset))
		if validator != "" {
			req.Header.Set("If-Range", validator)
		}
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, entry.errorf(providers.ErrTransient, "%w", stripURL(err))
	}
	s, err := streamFromResponse(entry, resp, offset)
	if err != nil {
		return nil, errors.Join(err, resp.Body.Close())
	}
	return s, nil
}

func streamFromResponse(entry Entry, resp *http.Response, offset int64) (*stream, error) {
	s := &stream{ReadCloser: resp.Body, validator: validatorOf(resp.Header)}
	switch {
	case resp.StatusCode == http.StatusOK && resp.ContentLength < 0 && entry.Size == 0:
		return nil, entry.errorf(providers.ErrPermanent,
			"the server sent no Content-Length; serve the image with one, or use a local file")
	case resp.StatusCode == http.StatusOK && resp.ContentLength < 0:
		s.total = entry.Size
		return s, nil
	case resp.StatusCode == http.StatusOK:
		s.total = resp.ContentLength
		return s, nil
	case resp.StatusCode == http.StatusPartialContent:
		var err error
		s.offset, s.total, err = parseContentRange(resp.Header.Get("Content-Range"))
		if err != nil {
			return nil, entry.errorf(providers.ErrTransient, "%w", err)
		}
		return s, nil
	case resp.StatusCode == http.StatusRequestedRangeNotSatisfiable && offset > 0:
		return streamAtEOF(entry, resp, offset)
	}
	return nil, entry.errorf(classifyStatus(resp.StatusCode), "the server returned %s", resp.Status)
}

// streamAtEOF handles status 416: either the download is already complete or the source has
// shrunk.
func streamAtEOF(entry Entry, resp *http.Response, offset int64) (*stream, error) {
	total, ok := strings.CutPrefix(resp.Header.Get("Content-Range"), "bytes */")
	n, err := strconv.ParseInt(total, 10, 64)
	if !ok || err != nil {
		n = -1 // length unknown; rely on the digest check
	}
	if n >= 0 && n != offset {
		return nil, errSourceShorter
	}
	return &stream{ReadCloser: resp.Body, offset: offset, total: offset, validator: validatorOf(resp.Header)},
		checkSize(entry, offset)
}

var errSourceShorter = errors.New("the source is shorter than the stored volume")

func checkSize(entry Entry, total int64) error {
	if entry.Size > 0 && total != entry.Size {
		return entry.errorf(providers.ErrPermanent, "has %d bytes but size is %d", total, entry.Size)
	}
	return nil
}

// validatorOf returns a value for If-Range: a strong ETag, or else Last-Modified.
func validatorOf(header http.Header) string {
	if tag := header.Get("ETag"); tag != "" && !strings.HasPrefix(tag, "W/") {
		return tag
	}
	return header.Get("Last-Modified")
}

// parseContentRange parses a header such as "bytes 5-9/10". The range must reach the end of the
// file.
func parseContentRange(header string) (offset, total int64, err error) {
	var last int64
	_, err = fmt.Sscanf(header, "bytes %d-%d/%d", &offset, &last, &total)
	if err != nil || last != total-1 || offset > last {
		return 0, 0, fmt.Errorf("unexpected Content-Range %q; requested the rest of the file", header)
	}
	return offset, total, nil
}

func classifyStatus(status int) providers.Class {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooEarly, http.StatusTooManyRequests:
		return providers.ErrTransient
	}
	if status >= 400 && status < 500 {
		return providers.ErrPermanent
	}
	return providers.ErrTransient
}

// stripURL removes the URL from a net/http error. After a redirect it may contain a signature.
func stripURL(err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return wrapped.Err
	}
	return err
}
