package socks5

import (
	"fmt"
	"io"
)

// Greeting returns a method selection message. Any server responds to it with two bytes.
func Greeting() []byte { return []byte{Version, 2, methodAnonymous, methodPassword} }

// Connect requests a tunnel to hostport; the server resolves names. It offers a login unless both
// user and password are empty. The error is ErrAuth, the server's Reply, or an I/O or protocol error.
func Connect(rw io.ReadWriter, user, password, hostport string) error {
	request, err := appendAddress([]byte{Version, commandConnect, 0}, hostport)
	if err != nil {
		return err
	}
	w := &wire{rw: rw}
	if err := w.offerMethods(user, password); err != nil {
		return err
	}
	w.write(request...)
	// A refusal counts even if the server closes without sending the bound address.
	if reply := Reply(w.readHeader(Version, 2)[1]); w.err == nil && reply != Succeeded {
		return reply
	}
	w.readAddress(w.read(2)[1])
	return w.err
}

func (w *wire) offerMethods(user, password string) error {
	hasLogin := user != "" || password != ""
	if hasLogin {
		w.write(Greeting()...)
	} else {
		w.write(Version, 1, methodAnonymous)
	}
	switch method := w.readHeader(Version, 2)[1]; {
	case w.err != nil, method == methodAnonymous:
		return w.err
	case method == methodPassword && hasLogin:
		return w.sendLogin(user, password)
	}
	return ErrAuth
}

func (w *wire) sendLogin(user, password string) error {
	if len(user) > maxField || len(password) > maxField {
		return fmt.Errorf("%w: the user and the password may have at most %d bytes each", ErrAuth, maxField)
	}
	w.write(appendField(appendField([]byte{authVersion}, user), password)...)
	// Ignore the version, which is 5 instead of 1 on some servers.
	if status := w.read(2)[1]; w.err == nil && status != authSucceeded {
		return ErrAuth
	}
	return w.err
}
