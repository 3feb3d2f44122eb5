package secrets

import (
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/providers"
)

// Certificate reads a secret that holds a certificate. One that is not valid now is an error, so
// that no instance is given up for one that nothing could connect to. Errors are of type *Error.
func (s *Store) Certificate(ref v1.SecretRef) (v1.Certificate, error) {
	content, err := s.Read(ref)
	if err != nil {
		return v1.Certificate{}, err
	}
	certificate, err := certpin.Parse(content, time.Now())
	if err != nil { // transient, because the file may be half written
		return v1.Certificate{}, &Error{Ref: ref, Class: providers.ErrTransient, Err: err}
	}
	return certificate, nil
}
