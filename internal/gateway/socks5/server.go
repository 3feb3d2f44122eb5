package socks5

import (
	"errors"
	"io"
	"slices"
)

// Accept reads a client's handshake and returns the address it requested, which is not validated.
// The caller completes the handshake with WriteReply. Accept writes its own refusals.
//
// A client that offers the password method is checked with login; either argument may be empty.
// Other clients are accepted, without a call to login, only if anonymous is true.
func Accept(rw io.ReadWriter, anonymous bool, login func(user, password string) bool) (hostport string, err error) {
	w := &wire{rw: rw}
	if err := w.acceptMethod(anonymous, login); err != nil {
		return "", err
	}
	header := w.readHeader(Version, 4)
	command := header[1]
	// Read the address before refusing the command: closing with unread data resets the connection.
	hostport = w.readAddress(header[3])
	switch {
	case errors.Is(w.err, errAddressType):
		return "", refuse(rw, AddressTypeNotSupported)
	case w.err != nil:
		return "", w.err
	case command != commandConnect:
		return "", refuse(rw, CommandNotSupported)
	}
	return hostport, nil
}

// WriteReply responds to a request. The bound address is always 0.0.0.0:0.
func WriteReply(w io.Writer, r Reply) error {
	_, err := w.Write([]byte{Version, byte(r), 0, addressIPv4, 0, 0, 0, 0, 0, 0})
	return err
}

func refuse(w io.Writer, r Reply) error {
	_ = WriteReply(w, r) // the refusal is the more useful error
	return r
}

func (w *wire) acceptMethod(anonymous bool, login func(user, password string) bool) error {
	methods := w.read(w.readHeader(Version, 2)[1])
	switch {
	case w.err != nil:
		return w.err
	case slices.Contains(methods, methodPassword):
		w.write(Version, methodPassword)
		return w.acceptLogin(login)
	case anonymous && slices.Contains(methods, methodAnonymous):
		w.write(Version, methodAnonymous)
		return w.err
	}
	w.write(Version, methodUnacceptable)
	return ErrAuth
}

func (w *wire) acceptLogin(login func(user, password string) bool) error {
	user := string(w.read(w.readHeader(authVersion, 2)[1]))
	password := w.readField()
	if w.err != nil {
		return w.err
	}
	if !login(user, password) {
		w.write(authVersion, authFailed)
		return ErrAuth
	}
	w.write(authVersion, authSucceeded)
	return w.err
}
