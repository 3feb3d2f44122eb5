//go:build tools

package run

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPrivate_NewLocalFolderReachesLoopbackButNotTheLAN(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	const lanAddress, lanName = "10.9.9.9", "staging.invalid"
	changeNetwork(t, "ip address add "+lanAddress+"/32 dev lo")
	resolveTo(t, lanAddress, lanName)
	var lanRequests atomic.Int32
	serveAt(t, ":80", func(w http.ResponseWriter, req *http.Request) {
		if req.Host == lanAddress || req.Host == lanName {
			lanRequests.Add(1)
		}
		assert.NotContains(t, strings.ToLower(fmt.Sprint(req.Header)), "private-targets")
		_, _ = io.WriteString(w, "page")
	})
	f := newFolder(t)
	f.Run("egressfleet", "init", "--provider", "local", "--agent", "ShopBot", "--health-target", "127.0.0.1:443")
	f.AllowLoopback("egressfleet.yaml")
	const curl = "curl -s -o /dev/null -w '%{http_code} %{http_connect}' "

	r := f.startShell()
	for _, host := range []string{"127.0.0.1", "localhost", publicSite} {
		require.Equal(t, "200 000", r.ask(curl+"http://"+host), host)
	}
	for _, host := range []string{lanAddress, lanName} {
		require.Contains(t, r.ask("curl -s http://"+host), "allowPrivateTargets to true for a staging site")
		require.Contains(t, r.ask(curl+"https://"+host), "403", host)
	}
	require.Zero(t, lanRequests.Load())
	warnings := strings.Join(r.end(123).Warnings, "\n")
	require.Regexp(t, lanName+".*because the target is private.*staging site", warnings)

	f.Edit("egressfleet.yaml", "allowPrivateTargets: loopback", "allowPrivateTargets: true")
	r = f.startShell()
	for _, host := range []string{lanAddress, lanName} {
		require.Equal(t, "200 000", r.ask(curl+"http://"+host), host)
	}
	r.end(0)
}
