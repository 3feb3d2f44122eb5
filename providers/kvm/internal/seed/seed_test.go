package seed_test

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/json"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/kdomanski/iso9660"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/kvm/internal/seed"
)

func testSeed() seed.Seed {
	return seed.Seed{
		InstanceID: seed.InstanceID("uid-1", 1, "digest"), Hostname: "proxy-aaaaaaaaaaaaaaaa",
		UserData: []byte("#cloud-config\npackages: [tinyproxy]\n"), VendorData: seed.AgentVendorData(),
	}
}

// readISO returns an image's label and files.
func readISO(t *testing.T, image []byte) (label string, files map[string][]byte) {
	t.Helper()
	opened, err := iso9660.OpenImage(bytes.NewReader(image))
	require.NoError(t, err)
	label, err = opened.Label()
	require.NoError(t, err)
	root, err := opened.RootDir()
	require.NoError(t, err)
	children, err := root.GetChildren()
	require.NoError(t, err)
	files = map[string][]byte{}
	for _, child := range children {
		content, err := io.ReadAll(child.Reader())
		require.NoError(t, err)
		files[child.Name()] = content
	}
	return label, files
}

func TestISO_ContainsNoCloudFiles(t *testing.T) {
	t.Parallel()
	s := testSeed()
	s.NetworkConfig = []byte("version: 2\n")
	image, err := s.ISO()
	require.NoError(t, err)
	label, files := readISO(t, image)
	require.Equal(t, "cidata", label)
	var meta map[string]string
	require.NoError(t, json.Unmarshal(files["meta-data"], &meta))
	require.Equal(t, map[string]string{"instance-id": s.InstanceID, "local-hostname": s.Hostname}, meta)
	delete(files, "meta-data")
	require.Equal(t, map[string][]byte{
		"user-data": s.UserData, "vendor-data": s.VendorData, "network-config": s.NetworkConfig,
	}, files)
}

func TestISO_OmitsEmptyNetworkConfig(t *testing.T) {
	t.Parallel()
	image, err := testSeed().ISO()
	require.NoError(t, err)
	_, files := readISO(t, image)
	require.NotContains(t, files, "network-config")
	require.Len(t, files, 3)
}

func TestISO_PreservesUserData(t *testing.T) {
	t.Parallel()
	random := make([]byte, 512<<10)
	_, err := rand.Read(random)
	require.NoError(t, err)
	for name, userData := range map[string][]byte{
		"nothing":                {},
		"one byte":               {0},
		"a sector":               bytes.Repeat([]byte{'a'}, 2048),
		"a sector and a byte":    bytes.Repeat([]byte{'a'}, 2049),
		"CRLF":                   []byte("#cloud-config\r\npackages: [squid]\r\n"),
		"a BOM":                  []byte("\xef\xbb\xbf#cloud-config\n"),
		"UTF-16":                 []byte("\xff\xfe#\x00c\x00"),
		"NUL bytes":              []byte("#!/bin/sh\n\x00\x01\n"),
		"gzip":                   gzipped(t, "#cloud-config\n"),
		"resembles an ISO date":  []byte(strings.Repeat("0", 64)),
		"512 KiB of random data": random,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := testSeed()
			s.UserData = userData
			image, err := s.ISO()
			require.NoError(t, err)
			require.Zero(t, len(image)%512, "a disk has whole sectors")
			_, files := readISO(t, image)
			require.Contains(t, files, "user-data")
			require.True(t, bytes.Equal(userData, files["user-data"]), "user-data differs")
		})
	}
}

func gzipped(t *testing.T, text string) []byte {
	t.Helper()
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err := w.Write([]byte(text))
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return out.Bytes()
}

func TestISO_IsDeterministic(t *testing.T) {
	t.Parallel()
	first, err := testSeed().ISO()
	require.NoError(t, err)
	second, err := testSeed().ISO()
	require.NoError(t, err)
	require.Equal(t, first, second)
	dates := first[16*2048+813 : 16*2048+813+4*17]
	require.Equal(t, strings.Repeat(strings.Repeat("0", 16)+"\x00", 4), string(dates), "dates must be cleared")
	other := testSeed()
	other.UserData = append(other.UserData, '\n')
	third, err := other.ISO()
	require.NoError(t, err)
	require.NotEqual(t, first, third)
}

// Not parallel: it sets TMPDIR.
func TestISO_RemovesTemporaryFiles(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	_, err := testSeed().ISO()
	require.NoError(t, err)
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, entries, "user-data may be secret")
}

func TestISO_RequiresInstanceID(t *testing.T) {
	t.Parallel()
	s := testSeed()
	s.InstanceID = ""
	_, err := s.ISO()
	require.ErrorContains(t, err, "InstanceID")
	require.NotContains(t, err.Error(), "tinyproxy")
}

func TestInstanceID(t *testing.T) {
	t.Parallel()
	base := seed.InstanceID("uid-1", 1, "digest")
	require.Equal(t, base, seed.InstanceID("uid-1", 1, "digest"), "the ID must be stable")
	require.Regexp(t, `^i-[0-9a-f]{20}$`, base)
	for name, other := range map[string]string{
		"another uid":        seed.InstanceID("uid-2", 1, "digest"),
		"another attempt":    seed.InstanceID("uid-1", 2, "digest"),
		"other user-data":    seed.InstanceID("uid-1", 1, "digest2"),
		"same concatenation": seed.InstanceID("uid-", 11, "digest"),
	} {
		require.NotEqual(t, base, other, name)
	}
}

func TestAgentVendorData(t *testing.T) {
	t.Parallel()
	script := seed.AgentVendorData()
	require.True(t, bytes.HasPrefix(script, []byte("#!/bin/sh\n")), "a cloud-config would be overridden by user-data")
	script[0] = 'x'
	require.NotEqual(t, script, seed.AgentVendorData(), "each call must return a copy")
}
