// Package seed builds cloud-init NoCloud seeds: ISO 9660 images that hold an instance's identity
// and user-data.
package seed

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/kdomanski/iso9660"
)

// Label is the volume label that cloud-init searches for.
const Label = "cidata"

// Seed is an instance's first-boot configuration. UserData may hold secrets, so errors never
// quote it.
type Seed struct {
	InstanceID string // cloud-init applies a seed once per ID; see InstanceID
	Hostname   string
	// UserData is delivered unchanged in any format. The file is written even if empty, because
	// cloud-init ignores a seed without it.
	UserData      []byte
	VendorData    []byte
	NetworkConfig []byte // empty leaves the guest's default: DHCP on its first interface
}

// ISO returns the image, which is about 40 KiB larger than its content. The output is
// deterministic, so images can be compared by digest.
func (s Seed) ISO() ([]byte, error) {
	meta, err := s.metaData()
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{"meta-data": meta, "user-data": s.UserData, "vendor-data": s.VendorData}
	if len(s.NetworkConfig) > 0 {
		files["network-config"] = s.NetworkConfig
	}
	image, err := write(files)
	if err != nil {
		return nil, fmt.Errorf("seed of %q: %w", s.InstanceID, err)
	}
	return withoutDates(image), nil
}

// metaData encodes the meta-data file as JSON, which is valid YAML with unambiguous quoting.
func (s Seed) metaData() ([]byte, error) {
	if s.InstanceID == "" {
		return nil, errors.New("seed: InstanceID must be set")
	}
	meta := map[string]string{"instance-id": s.InstanceID}
	if s.Hostname != "" {
		meta["local-hostname"] = s.Hostname
	}
	return json.Marshal(meta)
}

// write builds the image. The writer stages the files in a private temporary directory.
func write(files map[string][]byte) (image []byte, err error) {
	w, err := iso9660.NewWriter()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, w.Cleanup()) }()
	for name, content := range files {
		if err := w.AddFile(bytes.NewReader(content), name); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	var out bytes.Buffer
	err = w.WriteTo(&out, Label)
	return out.Bytes(), err
}

// Offsets of the four dates in the primary volume descriptor, in sector 16 (ECMA-119 8.4).
const (
	sectorSize = 2048
	datesStart = 16*sectorSize + 813
	datesEnd   = datesStart + 4*17
)

// noDate is an unspecified date (ECMA-119 8.4.26.1).
var noDate = append(bytes.Repeat([]byte{'0'}, 16), 0)

func withoutDates(image []byte) []byte {
	copy(image[datesStart:datesEnd], bytes.Repeat(noDate, 4))
	return image
}

// InstanceID returns a cloud-init instance ID that is stable across retries of one create. It
// changes with the attempt or user-data, so that a guest on a reused disk is configured again.
func InstanceID(uid string, attempt int, userDataDigest string) string {
	sum := sha256.Sum256([]byte(strings.Join([]string{uid, strconv.Itoa(attempt), userDataDigest}, "\x00")))
	return "i-" + hex.EncodeToString(sum[:10])
}
