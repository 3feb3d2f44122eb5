package up

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// banner returns the addresses of the fleet. It never contains the token.
func (f *Fleet) banner() string {
	s := f.current.Load()
	const password = "$(cat " + folder.TokenFile + ")"
	url := s.ports.Gateway.LoginURL("any", password)
	if _, pools := manifest.Split(f.found.entries); len(pools) > 0 {
		url = s.ports.Gateway.PoolURL(pools[0].Metadata, password)
	}
	return fmt.Sprintf(`
Gateway   %s  (HTTP and SOCKS5; the password is a token)
Page      %s/  (log in with a token)
Token     %s
Web UI    http://%s/
Logs      %s

In another terminal, in this folder:
  curl%s -x "%s" https://example.com/
  egressfleet status    # shows whether it works, and what is wrong
  egressfleet token create crawler --scope gateway    # gives a crawler a token that can only use the gateway

`, s.ports.Gateway.URL(), settings.LocalURL(s.folder.API.Listen, s.folder.API.TLS), tokenPlace(),
		s.ports.UI.Address(), f.state.Path(statedir.LogDir),
		settings.NoProxyFlags(os.Getenv)+s.ports.Gateway.CurlFlags(), url)
}

// tokenPlace says where the token of the folder in the working directory is. The file is optional.
func tokenPlace() string {
	path, err := filepath.Abs(folder.TokenFile)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		return "not in the file " + folder.TokenFile + `; "egressfleet token create NAME --scope write" makes one`
	}
	return "in the file " + path
}
