//go:build tools

package run

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCertificates_ThatAreBadNeedOnlyTheRuleThatTheSummaryNames(t *testing.T) {
	t.Parallel()
	const allowedPages = 5
	const withoutRule = "expired-too.invalid"
	faults := map[string]string{
		"expired.invalid":     "has expired",
		"self-signed.invalid": "is self-signed",
		"misnamed.invalid":    "is for another name",
		withoutRule:           "has expired",
	}
	s := startSites(t, "expired.invalid", "self-signed.invalid", "misnamed.invalid", withoutRule)
	f := s.newFolder()
	copyClients(f)
	crawl := slices.Concat([]string{"--"}, clients["scrapy"])
	for host := range faults {
		crawl = append(crawl, s.urls(host, allowedPages)...)
	}

	first := f.start(crawl...)
	require.Zero(t, first.endWithoutPages().Served)
	for host, fault := range faults {
		line := regexp.MustCompile(`TLS error for ` + host + `: the site's certificate ` + fault + `.* put (\{.*\}) into`)
		advice := line.FindStringSubmatch(first.Log.String())
		require.NotNil(t, advice, host)
		if host != withoutRule {
			f.Edit("egressfleet.yaml", "  sites:\n", "  sites:\n    - "+advice[1]+"\n")
		}
	}

	second := f.start(crawl...)
	second.awaitExit(123)
	assert.ElementsMatch(t, s.urls(withoutRule, allowedPages), slices.Collect(maps.Keys(second.missing())))
	assert.Len(t, pageBody.FindAllString(second.Log.String(), -1), 3*allowedPages)
	assert.Contains(t, second.Log.String(), "TLS error for "+withoutRule)
	assert.Equal(t, 3, strings.Count(f.Read("state/log/fleet.log"), "has insecure: true"))
	for host := range faults {
		var paths []string
		for _, v := range s.visits(host) {
			paths = append(paths, v.path)
		}
		if host == withoutRule {
			assert.Empty(t, paths)
			continue
		}
		want := []string{"/robots.txt", "/pages/0", "/pages/1", "/pages/2", "/pages/3", "/pages/4"}
		assert.ElementsMatch(t, want, paths, host)
	}
}
