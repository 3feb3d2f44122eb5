// Package userdata tells whether a backend can deliver a cloud-init unchanged, so that the cloud-init
// can be refused before an instance is deleted or created for it.
package userdata

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/egressfleet/egressfleet/providers"
)

// CheckFor returns an error if p says that it cannot deliver content, because of its format or its size.
func CheckFor(p providers.Provider, content []byte) error {
	if profiler, ok := providers.As[providers.Profiler](p); ok {
		if err := Check(content, profiler.Profile().UserData); err != nil {
			return err
		}
	}
	if checker, ok := providers.As[providers.UserDataChecker](p); ok {
		return checker.CheckUserData(content)
	}
	return nil
}

// Check returns an error unless content has the format. The error quotes nothing of content, not
// even the offending character, which may be part of a password.
func Check(content []byte, format providers.UserData) error {
	isText := utf8.Valid(content) && bytes.IndexByte(content, 0) < 0
	switch {
	case format == providers.UserDataText && !isText:
		return errors.New("the backend accepts only text; use UTF-8 without NUL bytes, uncompressed")
	case format == providers.UserDataASCII && !isText:
		return errors.New("the backend accepts only text; use ASCII without NUL bytes, uncompressed")
	case format == providers.UserDataASCII:
		return checkASCII(content)
	default:
		return nil
	}
}

func checkASCII(text []byte) error {
	at := bytes.IndexFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
	if at < 0 {
		return nil
	}
	line := 1 + bytes.Count(text[:at], []byte("\n"))
	return fmt.Errorf("line %d has a character that is not ASCII, which the backend would corrupt; "+
		`replace it, or write its file with "encoding: b64"`, line)
}
