package providertest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func payloadRows() []Row {
	return []Row{
		{
			Name: "ScratchGoesWithTheCall", Section: "9", Apart: true, run: scratchGoesWithTheCall,
			Breaks: "the worker's small scratch disk fills up with files that contain secrets",
		},
		{
			Name: "CloudInitArrivesWhole", Section: "2.1", Needs: "Lab.Delivered", run: cloudInitArrivesWhole,
			Breaks: "the guest receives corrupted user-data, and the proxy never starts",
		},
		{
			Name: "BinaryCloudInitIsPermanent", Section: "2.1", run: binaryCloudInitIsPermanent,
			applies: when(func(p providers.Profile) bool { return p.UserData != providers.UserDataBinary },
				"the backend accepts binary user-data"),
			Breaks: "a text-only backend corrupts the user-data, and the proxy never starts",
		},
		{
			Name: "TooLargeCloudInitIsPermanent", Section: "2.1", Needs: "Lab.MaxCloudInit", run: tooLargeCloudInit,
			Breaks: "an impossible create is retried forever without an explanation",
		},
		{
			Name: "PlacementIsNoPath", Section: "10", run: placementIsNoPath,
			Breaks: "an API user can read, write or remove files on the worker or the backend",
		},
		{
			Name: "NameIsALabel", Section: "6", run: nameIsALabel,
			Breaks: "an invalid name escapes from the file path, object name or ID that contains it",
		},
	}
}

// scratchGoesWithTheCall points TMPDIR at an empty directory and inspects it after every call.
// Changing TMPDIR requires a subprocess.
func scratchGoesWithTheCall(f *fixture) {
	req := f.request()
	req.CloudInit = bytes.Repeat([]byte("x"), largeCloudInit)
	if limit := f.suite.Lab.MaxCloudInit; limit > 0 {
		req.CloudInit = req.CloudInit[:min(largeCloudInit, limit)]
	}
	scratch, workDirFiles := f.hostT.TempDir(), files(f, ".")
	require.NoError(f, os.Setenv("TMPDIR", scratch))
	require.Equal(f, scratch, os.TempDir(), "TMPDIR must take effect")
	ctx := providers.WithLogger(f.Context(), new(capture).logger())
	f.exercise(ctx, req, func(op string, _ any, _ error) {
		require.Empty(f, files(f, scratch), "%s leaves scratch files behind", op)
		require.Equal(f, workDirFiles, files(f, "."), "%s writes to the working directory", op)
	})
}

// files lists dir recursively.
func files(t T, dir string) []string {
	t.Helper()
	var all []string
	require.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if path != dir {
			all = append(all, path)
		}
		return err
	}))
	return all
}

// largeCloudInit is the user-data limit of a large cloud provider, in bytes.
const largeCloudInit = 256 << 10

// cloudInitArrivesWhole sends large, binary and template-like user-data.
func cloudInitArrivesWhole(f *fixture) {
	size := largeCloudInit
	if limit := f.suite.Lab.MaxCloudInit; limit > 0 {
		size = min(size, limit)
	}
	if limit := f.suite.Lab.MaxBinaryCloudInit; limit > 0 {
		size = min(size, limit)
	}
	large := make([]byte, size)
	_, err := rand.Read(large)
	require.NoError(f, err)
	samples := [][]byte{large, binaryCloudInit()}
	if f.profile.UserData != providers.UserDataBinary {
		samples = [][]byte{hex.AppendEncode(nil, large)[:size]}
	}
	if f.profile.UserData != providers.UserDataASCII {
		samples = append(samples, nonASCIICloudInit())
	}
	for _, sent := range append(samples, []byte("#cloud-config\r\n\tkey: \"$x\" %s {{ y }}\n\n")) {
		req := f.request()
		req.CloudInit = bytes.Clone(sent)
		id := f.create(req)
		got := f.suite.Lab.Delivered(f.hostT, f.p, id)
		require.True(f, bytes.Equal(sent, got), "the guest received %d bytes that differ from the %d sent",
			len(got), len(sent))
		f.delete(id)
	}
}

func binaryCloudInit() []byte { return []byte{0, 0xff, '\n', 0xfe} }

func nonASCIICloudInit() []byte { return []byte("#cloud-config\nкey: value\n") }

func binaryCloudInitIsPermanent(f *fixture) {
	f.requireCloudInitRejected(binaryCloudInit())
	if f.profile.UserData == providers.UserDataASCII {
		f.requireCloudInitRejected(nonASCIICloudInit())
	}
}

func (f *fixture) requireCloudInitRejected(cloudInit []byte) {
	req := f.request()
	req.CloudInit = cloudInit
	ctx, cancel := f.callContext()
	defer cancel()
	_, err := f.p.Create(ctx, req)
	f.requireError(err, providers.OpCreate, providers.ErrPermanent)
	require.ErrorContains(f, err, "cloudInit", "the error must name the field")
	require.Empty(f, f.listByUID(req.UID), "a rejected Create must create nothing")
}

func tooLargeCloudInit(f *fixture) {
	req := f.request()
	size := f.suite.Lab.MaxCloudInit + 1
	req.CloudInit = bytes.Repeat([]byte("#"), size)
	ctx, cancel := f.callContext()
	defer cancel()
	_, err := f.p.Create(ctx, req)
	f.requireError(err, providers.OpCreate, providers.ErrPermanent)
	for _, want := range []string{"cloudInit", strconv.Itoa(size), strconv.Itoa(f.suite.Lab.MaxCloudInit)} {
		require.ErrorContains(f, err, want, "the error must name the field, size and limit")
	}
	if checker, ok := providers.As[providers.UserDataChecker](f.p); ok {
		require.Error(f, checker.CheckUserData(req.CloudInit), "CheckUserData must refuse what Create refuses")
		require.NoError(f, checker.CheckUserData(req.CloudInit[1:]), "CheckUserData must accept what Create accepts")
	}
	require.Empty(f, f.listByUID(req.UID), "a rejected Create must create nothing")
}

// placementField is a Placement field and its name in the API.
type placementField struct {
	name string
	set  func(*providers.Placement, string)
}

func placementFields() []placementField {
	return []placementField{
		{"region", func(p *providers.Placement, v string) { p.Region = v }},
		{"zone", func(p *providers.Placement, v string) { p.Zone = v }},
		{"machineType", func(p *providers.Placement, v string) { p.MachineType = v }},
		{"image", func(p *providers.Placement, v string) { p.Image = v }},
	}
}

// unsafeNames returns values that are unsafe as file names. The path traversals resolve into
// dir.
func unsafeNames(dir string) []string {
	up := strings.Repeat("../", 32)
	return []string{
		filepath.Join(dir, "absolute"), up + strings.TrimPrefix(dir, "/") + "/relative",
		"..", "a/b", "a\x00b", "-rf", "a\n\xff",
	}
}

// placementIsNoPath tries each unsafe value in each field. A provider may ignore fields that it
// does not use.
func placementIsNoPath(f *fixture) {
	outside := f.hostT.TempDir()
	for _, field := range placementFields() {
		for _, value := range unsafeNames(outside) {
			req := f.request()
			field.set(&req.Placement, value)
			ctx, cancel := f.callContext()
			id, err := f.p.Create(ctx, req)
			cancel()
			require.Empty(f, files(f, outside), "placement.%s %q was used as a path", field.name, value)
			if err != nil {
				f.requireFieldError(err, field.name, value)
				require.Empty(f, f.listByUID(req.UID), "a rejected Create must create nothing")
				continue
			}
			f.delete(id)
			require.Empty(f, files(f, outside), "placement.%s %q was used as a path", field.name, value)
		}
	}
}

// requireFieldError checks that err names the field and quotes the value, so that the value
// cannot split a log line.
func (f *fixture) requireFieldError(err error, field, value string) {
	f.Helper()
	f.requireError(err, providers.OpCreate, providers.ErrPermanent)
	require.ErrorContains(f, err, field, "the error must name the field")
	quoted := strconv.Quote(value)
	require.ErrorContains(f, err, quoted[1:len(quoted)-1], "the error must quote the value")
}

func nameIsALabel(f *fixture) {
	outside := f.hostT.TempDir()
	values := append(unsafeNames(outside), "", ".", "A", "a.b", "a_b", "a-", strings.Repeat("a", 64))
	for _, value := range values {
		req := f.request()
		req.Name = value
		ctx, cancel := context.WithTimeout(f.Context(), callTimeout)
		_, err := f.p.Create(ctx, req)
		cancel()
		require.Error(f, err, "the name %q is not a DNS label", value)
		require.ErrorIs(f, err, providers.ErrPermanent, "the name %q", value)
		require.Empty(f, files(f, outside), "the name %q was used as a path", value)
		require.Empty(f, f.listByUID(req.UID), "a rejected Create must create nothing")
	}
}
