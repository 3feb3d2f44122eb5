package proxylist

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var suggestedHeader = regexp.MustCompile(`add a first line that names them, such as "([^"]+)"( with a tab)?`)

func TestParse_SuggestsAHeaderThatWorks(t *testing.T) {
	open := identity{"http", ip, "", ""}
	for row, want := range map[string]struct {
		identity
		region string
	}{
		ip + ",US":                     {open, "US"},
		ip + ",US,elite":               {open, "US"},
		ip + ",elite,US,120":           {open, "US"},
		ip + ",US,HTTPS,elite":         {open, "US"},
		ip + ",SOCKS5,US":              {identity{"socks5", ip, "", ""}, "US"},
		ip + ",ann,plum":               {annPlum, ""},
		ip + ",US,ann,plum,elite,fast": {annPlum, "US"},
		ipv6 + ",US,elite":             {identity{"http", ipv6, "", ""}, "US"},
		"http://" + ip + ",US,120":     {open, "US"},
		"ann:plum@" + ip + ",US,a,b":   {annPlum, "US"},
		"192.0.2.1,8080,US":            {open, "US"},
		"192.0.2.1,8080,US,elite":      {open, "US"},
		"192.0.2.1,8080,ann,plum,US":   {annPlum, "US"},
	} {
		for _, separator := range []string{",", ", ", ";", "\t", "|", " ", "   "} {
			line := strings.ReplaceAll(row, ",", separator)
			_, err := parseText(t, Options{}, line)
			require.Error(t, err, line)
			assert.NotRegexp(t, `\bann|plum|192|elite`, err.Error())
			match := suggestedHeader.FindStringSubmatch(err.Error())
			require.NotNil(t, match, "%q: %v", line, err)
			header := match[1]
			if match[2] != "" {
				header = strings.ReplaceAll(header, ",", "\t")
			}

			l, err := parseText(t, Options{}, header+"\n"+line)
			require.NoError(t, err, "%q below %q", line, header)
			assert.Zero(t, l.skipped, line)
			assert.Equal(t, want.identity, l.entries[0].identity(), line)
			assert.Equal(t, want.region, l.entries[0].Region, line)
		}
	}
}

func TestParse_SuggestsNoHeaderThatWouldHideAProxyOrShowALink(t *testing.T) {
	for _, line := range []string{ip + "," + name, ip + " " + name, ip + ",https://vendor.example/?key=plum,US"} {
		_, err := parseText(t, Options{}, line)
		require.Error(t, err, line)
		assert.NotRegexp(t, suggestedHeader, err.Error())
	}
}

func TestParse_HeaderWithSpacesLeavesOtherLinesAlone(t *testing.T) {
	for _, text := range []string{
		"ip:port note\n" + ip + ":ann:plum [https://vendor.example/?key=1]",
		"host port password user\nip:port note\n192.0.2.1 8080 plum ann",
		"ip:port note\nhost:port:password:user\n" + ip + ":plum:ann",
	} {
		l, err := parseText(t, Options{}, text)
		require.NoError(t, err, text)
		assert.Equal(t, annPlum, l.entries[0].identity(), text)
		assert.Nil(t, l.entries[0].Labels, text)
	}

	_, err := parseText(t, Options{}, "ip:port updated today\n"+ip+" ann plum")
	require.ErrorIs(t, err, errUnnamedColumns, "a title must not turn a login into labels")
}

func TestParse_AllowsForASpaceInThePassword(t *testing.T) {
	_, err := parseText(t, Options{}, ip+":ann:plum tree")
	require.ErrorContains(t, err, "if the password contains a space")
}

func TestParse_SuggestsNoHeaderForVeryManyCells(t *testing.T) {
	_, err := parseText(t, Options{}, "192.0.2.1;8080"+strings.Repeat(";word", maxExampleColumns))
	require.ErrorIs(t, err, errNeedsHeader)
}
