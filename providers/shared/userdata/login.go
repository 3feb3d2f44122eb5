package userdata

import (
	"bytes"
	"errors"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/providers"
)

// squidLoginFile is where the sample cloud-init has its copy of the login.
const squidLoginFile = "/etc/squid/login"

var errOtherLogin = errors.New(plaintext.OtherLogin + " in " + squidLoginFile +
	"; put the same login into both, or undo the edit")

// CheckLogin returns an error if content is sure to give its proxy another login. User-data is a program, so that can
// be told only of one that is written like the sample.
func CheckLogin(content []byte, login providers.Login) error {
	isCloudConfig := bytes.HasPrefix(bytes.TrimSpace(content), []byte("#cloud-config"))
	var config struct {
		Files []struct{ Path, Encoding, Content string } `yaml:"write_files"`
	}
	if !isCloudConfig || yaml.Unmarshal(document.StandardCloudInit(content), &config) != nil {
		return nil //nolint:nilerr // nothing can be told of it
	}
	wanted := login.User + ":" + login.Password
	setsOther := false
	for _, f := range config.Files {
		isLogin := f.Path == squidLoginFile && f.Encoding == "" && strings.Contains(f.Content, ":")
		if isLogin { // the last entry for a path counts
			setsOther = strings.TrimSpace(f.Content) != strings.TrimSpace(wanted)
		}
	}
	if setsOther {
		return errOtherLogin
	}
	return nil
}
