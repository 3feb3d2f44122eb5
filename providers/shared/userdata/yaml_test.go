package userdata_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/providers/shared/userdata"
)

func TestCheckYAML_RefusesOnlyWhatCloudInitWouldSkip(t *testing.T) {
	t.Parallel()
	const head = "#cloud-config\n"
	for _, text := range []string{
		head, head + "a: 1\na: 2\n", head + "runcmd:\n- [apt-key, add, -]\n- [wget, -O, -, url]\n",
		head + "a: 'b'#c\nd: |#e\n  f\ng: [h]#i\n", head + "runcmd: [[echo, a-#b], [add, -]]\n",
		"#!/bin/sh\n[", "\x1f\x8b\x08\x00",
	} {
		assert.NoError(t, userdata.CheckYAML([]byte(text)), text)
	}

	for text, want := range map[string]string{
		head + "a: 1\nb: 'hunter2\n\n": "it is not valid YAML, at or after line 3",
		head + `a: "it\'s"`:            "it is not valid YAML, at or after line 2",
		head + "- a\n":                 "it is not a YAML mapping, with keys such as write_files",
		head + "a: *hunter2\n":         "it is not valid YAML, at or after line 2",
		"\ufeff" + head + "a: 1\n":     "it has a byte order mark before #cloud-config; save it as UTF-8 without one",
	} {
		assert.EqualError(t, userdata.CheckYAML([]byte(text)), want, text)
	}
}
