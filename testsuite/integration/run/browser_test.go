//go:build tools

package run

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The folder is that of init, and Puppeteer has its own limit of 30 seconds for a page.
func TestBrowser_LoadsPagesOfThirtyFiles(t *testing.T) {
	const host, richPages, files = "rich.invalid", 3, 30
	s := startSites(t, host)
	var urls []string
	for page := range richPages {
		html := fmt.Sprintf("<!doctype html><body>page %d", page)
		for i := range files / 3 {
			name := fmt.Sprintf("/files/%d-%d", page, i)
			s.write("root"+name+".css", "")
			s.write("root"+name+".js", "document.body.append(' ran!')")
			s.write("root"+name+".svg", `<svg xmlns="http://www.w3.org/2000/svg"/>`)
			html += fmt.Sprintf(`<link rel=stylesheet href=%[1]s.css><script src=%[1]s.js></script><img src=%[1]s.svg>`, name)
		}
		s.write(fmt.Sprint("root/rich/", page), html+"<script src=/private/app.js></script>")
		urls = append(urls, fmt.Sprintf("https://%s:%d/rich/%d", host, s.port, page))
	}
	f := s.newFolder()
	installClients(f)
	f.Setenv("XDG_CURRENT_DESKTOP", "GNOME") // on which Chromium ignores the proxy variables

	r := f.start(append([]string{"--", "node", "clients/clients.js", "puppeteer"}, urls...)...)
	summary := r.awaitExit(0)
	require.Equal(t, richPages*files/3, strings.Count(r.Log.String(), " ran!"))
	served := 0
	for _, v := range s.visits(host) {
		require.NotEqual(t, http.StatusServiceUnavailable, v.status, "nginx has refused %s", v.path)
		require.NotContains(t, v.path, "/private/")
		if strings.HasPrefix(v.path, "/files/") {
			served++
		}
	}
	require.Equal(t, richPages*files, served)
	require.Len(t, summary.Warnings, 1)
	require.Contains(t, summary.Warnings[0], "robots.txt has refused 1 script from rich.invalid")
}
