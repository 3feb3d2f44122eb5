package aws_test

import (
	"bytes"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/aws"
)

// withRootDevice gives the fake's images another type of root device.
type withRootDevice struct {
	deviceType string
	next       http.RoundTripper
}

func (w withRootDevice) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := w.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	body = bytes.ReplaceAll(body, []byte("<rootDeviceType>ebs"), []byte("<rootDeviceType>"+w.deviceType))
	response.Body = io.NopCloser(bytes.NewReader(body))
	response.ContentLength = int64(len(body))
	return response, nil
}

func TestCreate_AsksToTerminateAnInstanceThatWouldOnlyStop(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spot             bool
		rootDevice, want string
	}{
		"on demand":      {rootDevice: "ebs", want: "terminate"},
		"spot":           {rootDevice: "ebs", spot: true},
		"instance store": {rootDevice: "instance-store"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, func(config *aws.Config) { config.Spot = c.spot })
			f.WrapTransport(func(next http.RoundTripper) http.RoundTripper { return withRootDevice{c.rootDevice, next} })
			f.create(newRequest())
			require.Equal(t, c.want, f.only().Request.Get("InstanceInitiatedShutdownBehavior"))
		})
	}
}
