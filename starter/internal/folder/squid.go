package folder

import (
	"time"

	"github.com/egressfleet/egressfleet/docs/samples"
)

// squidSecrets returns a new certificate and the cloud-init that holds its key.
func squidSecrets(providerType, login string) ([]File, error) {
	pair, err := newKeyPair(time.Now())
	if err != nil {
		return nil, err
	}

	cloudInit := samples.CloudInit(login)
	purpose := "installs Squid with that login and the certificate's key"
	if powerOffSavesMoney(providerType) {
		purpose = "installs Squid, and powers off a VM that is abandoned for a day or two"
		cloudInit, err = withPowerOffTimer(cloudInit)
		if err != nil {
			return nil, err
		}
	}
	cloudInit, err = withKeyPair(cloudInit, pair)
	return []File{
		certificateAt(certificateFile, pair),
		{cloudInitFile, purpose, cloudInit},
	}, err
}
