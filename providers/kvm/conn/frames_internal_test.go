package conn

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

// frame encodes a packet of a volume upload.
func frame(kind, status uint32, serial int32, payload string) string {
	var b bytes.Buffer
	_ = binary.Write(&b, binary.BigEndian, []uint32{
		uint32(headerSize + len(payload)), 0x20008086, 1, 208, kind, uint32(serial), status,
	})
	return b.String() + payload
}

func headerWithLength(n uint32) string {
	return string(binary.BigEndian.AppendUint32(nil, n)) + strings.Repeat("\x00", headerSize-4)
}

func TestFrameReader_FiltersPackets(t *testing.T) {
	t.Parallel()
	const statusError = 1
	reply, data := frame(typeReply, statusOK, 1, "yes"), frame(typeStream, statusContinue, 1, "data")
	event := frame(2, statusOK, 1, "event")
	refused, ended := frame(typeStream, statusError, 1, "no"), frame(typeStream, statusOK, 1, "")
	for name, c := range map[string]struct {
		input, want []string
		err         error
	}{
		"ordinary packets": {[]string{reply, reply}, []string{reply, reply}, io.EOF},
		"nothing":          {nil, nil, io.EOF},
		"late reply after rejected upload": {
			[]string{reply, refused, frame(typeReply, statusOK, 1, "late"), frame(typeReply, statusOK, 2, "")},
			[]string{reply, refused, frame(typeReply, statusOK, 2, "")},
			io.EOF,
		},
		"late error after finished upload": {
			[]string{reply, ended, refused},
			[]string{reply, ended},
			io.EOF,
		},
		"duplicate end of download": {
			[]string{reply, data, frame(typeStream, statusContinue, 1, ""), ended},
			[]string{reply, data, frame(typeStream, statusContinue, 1, "")},
			io.EOF,
		},
		"event with a finished stream's serial": {
			[]string{reply, ended, event},
			[]string{reply, ended, event},
			io.EOF,
		},
		"data before reply": {
			[]string{data, frame(typeReply, statusOK, 2, ""), data, reply, ended},
			[]string{frame(typeReply, statusOK, 2, ""), reply, data, data, ended},
			io.EOF,
		},
		"duplicate end before reply": {
			[]string{data, frame(typeStream, statusContinue, 1, ""), ended, reply, reply},
			[]string{reply, data, frame(typeStream, statusContinue, 1, "")},
			io.EOF,
		},
		"data before error reply": {
			[]string{data, frame(typeReply, statusError, 1, "no")},
			[]string{frame(typeReply, statusError, 1, "no")},
			io.EOF,
		},
		"truncated data before reply": {[]string{data[:headerSize+1]}, nil, io.ErrUnexpectedEOF},
		"too much data before reply": {
			slices.Repeat([]string{frame(typeStream, statusContinue, 1, strings.Repeat("x", maxPacketSize/2))}, 3), nil,
			errEarlyOverflow,
		},
		"text":                {[]string{"Last login: Mon Nov 30 03:50:32 UTC 2026"}, nil, errNotLibvirt},
		"a short text":        {[]string{"no shell"}, nil, errNotLibvirt},
		"negative length":     {[]string{headerWithLength(1 << 31)}, nil, errNotLibvirt},
		"length too small":    {[]string{headerWithLength(headerSize - 1)}, nil, errNotLibvirt},
		"empty payload":       {[]string{headerWithLength(headerSize)}, []string{headerWithLength(headerSize)}, io.EOF},
		"length too large":    {[]string{headerWithLength(maxPacketSize + 1)}, nil, errNotLibvirt},
		"half a header":       {[]string{reply[:20]}, nil, io.ErrUnexpectedEOF},
		"half a packet":       {[]string{event[:headerSize+1]}, []string{event[:headerSize+1]}, io.ErrUnexpectedEOF},
		"text after a packet": {[]string{reply, "bash: line 1: 4242 Killed  nc"}, []string{reply}, errNotLibvirt},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			input := strings.Join(c.input, "")
			for _, from := range []io.Reader{strings.NewReader(input), iotest.OneByteReader(strings.NewReader(input))} {
				packets := 0
				read, err := io.ReadAll(eofReporter{newFrameReader(from, func() { packets++ })})
				require.ErrorIs(t, err, c.err)
				require.Equal(t, strings.Join(c.want, ""), string(read))
				require.GreaterOrEqual(t, packets, len(c.want))
			}
		})
	}
}

// eofReporter wraps io.EOF so that io.ReadAll returns it.
type eofReporter struct{ io.Reader }

type wrappedError struct{ error }

func (e wrappedError) Unwrap() error { return e.error }

func (r eofReporter) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if errors.Is(err, io.EOF) {
		err = wrappedError{err}
	}
	return n, err
}

func TestFrameReader_LimitsEndedStreams(t *testing.T) {
	t.Parallel()
	var input strings.Builder
	for serial := range int32(3 * maxEndedStreams) {
		input.WriteString(frame(typeReply, statusOK, serial, "") + frame(typeStream, statusOK, serial, ""))
	}
	f := newFrameReader(strings.NewReader(input.String()), func() {})
	_, err := io.Copy(io.Discard, f)
	require.NoError(t, err)
	require.Len(t, f.ended, maxEndedStreams)
	require.Empty(t, f.active)
	require.True(t, f.ended[3*maxEndedStreams-1])
}
