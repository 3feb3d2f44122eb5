package folder

import (
	"time"

	"github.com/egressfleet/egressfleet/docs/samples"
)

// squidSecrets returns a new certificate and the cloud-init that holds its key.
func squidSecrets(_, login string) ([]File, error) {
	pair, err := newKeyPair(time.Now())
	if err != nil {
		return nil, err
	}
	cloudInit, err := withKeyPair(samples.CloudInit(login), pair)
	return []File{
		certificateAt(certificateFile, pair),
		{cloudInitFile, "installs Squid with that login and the certificate's key", cloudInit},
	}, err
}
