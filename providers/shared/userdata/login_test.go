package userdata_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/userdata"
)

func TestCheckLogin_RefusesOnlyWhatIsSureToDiffer(t *testing.T) {
	t.Parallel()
	login := providers.Login{User: "crawler", Password: "plum"}
	const file = "#cloud-config\nwrite_files:\n- {path: /etc/squid/login, "
	for content, differs := range map[string]bool{
		samples.CloudInit("crawler:plum"):                                   false,
		samples.CloudInit("crawler:pear"):                                   true,
		samples.CloudInit("robot:plum"):                                     true,
		strings.ReplaceAll(samples.CloudInit("crawler:plum"), "\n", "\r\n"): false,
		file + "content: 'crawler:plum'}":                                   false,
		file + "content: 'a:b', encoding: b64}":                             false,
		file + "content: FETCHED_LATER}":                                    false,
		file + "content: 'a:b'":                                             false,
		"## template: jinja\n" + file + "content: 'a:{{ b }}'}":             false,
		"#cloud-config\nwrite_files: [{path: /etc/other, content: 'a:b'}]":  false,
	} {
		err := userdata.CheckLogin([]byte(content), login)
		require.Equal(t, differs, err != nil, content)
	}
}
