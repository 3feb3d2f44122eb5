package robots

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOriginOf_AcceptsOnlyHTTPAndHTTPS(t *testing.T) {
	for scheme, want := range map[string]bool{"http": true, "https": true, "ftp": false, "": false} {
		_, valid := OriginOf(&url.URL{Scheme: scheme, Host: "shop.example:8080"})
		assert.Equal(t, want, valid, scheme)
	}
}
