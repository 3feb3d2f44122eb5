package conn

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

const (
	maxKeyFileSize    = 64 << 10
	maxKnownHostsSize = 4 << 20
)

// Other users must not read the key or modify known_hosts. The key may be group-readable,
// because Kubernetes mounts Secrets that way.
const (
	keyFileForbiddenMode    fs.FileMode = 0o027
	knownHostsForbiddenMode fs.FileMode = 0o022
)

type credentials struct {
	signer       ssh.Signer
	checkHostKey ssh.HostKeyCallback
	algorithms   []string // host key algorithms that known_hosts can verify
}

// CheckFiles validates the key and known_hosts files without dialling. It returns an *Error with
// StageFiles or StageHostKey.
func (h *Host) CheckFiles() error {
	_, err := h.loadCredentials()
	return err
}

// loadCredentials reads both files. Nothing is cached, so each dial picks up rotated keys.
func (h *Host) loadCredentials() (credentials, error) {
	signer, err := h.loadSigner()
	if err != nil {
		return credentials{}, err
	}
	known, err := h.loadKnownHosts()
	if err != nil {
		return credentials{}, err
	}
	algorithms := hostKeyAlgorithms(known, h.config.Address)
	if len(algorithms) == 0 {
		return credentials{}, h.unknownHostKey()
	}
	return credentials{signer, known.HostKeyCallback(), algorithms}, nil
}

func (h *Host) loadSigner() (ssh.Signer, error) {
	path := h.config.KeyFile
	content, err := h.readFile("keyFile", path, keyFileForbiddenMode, maxKeyFileSize)
	if err != nil {
		return nil, err
	}
	signer, err := ssh.ParsePrivateKey(plaintext.Decode(content))
	if _, encrypted := errors.AsType[*ssh.PassphraseMissingError](err); encrypted {
		return nil, h.fileError("keyFile", path, "is encrypted", "use a key without a passphrase")
	}
	if err != nil { // omit err, which could quote key material
		return nil, h.fileError("keyFile", path, "is not a private key", "check that it is not the public key")
	}
	return signer, nil
}

func (h *Host) loadKnownHosts() (*knownhosts.HostKeyDB, error) {
	path := h.config.KnownHostsFile
	if _, err := h.readFile("knownHostsFile", path, knownHostsForbiddenMode, maxKnownHostsSize); err != nil {
		return nil, err
	}
	db, err := knownhosts.NewDB(path)
	if err != nil {
		return nil, h.fileError("knownHostsFile", path, err.Error(), "use the output of ssh-keyscan: NAME TYPE KEY")
	}
	return db, nil
}

// readFile reads a regular file of at most limit bytes that has no forbidden permission bits.
func (h *Host) readFile(field, path string, forbidden fs.FileMode, limit int64) ([]byte, error) {
	file, err := os.Open(path) //nolint:gosec // configured path
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%s %s does not exist", field, path)
		return nil, &Error{h.config.Host, StageFiles, FileMissing, "", err}
	}
	if err != nil {
		return nil, h.fileError(field, path, "cannot be read", "give the worker's user read access")
	}
	defer func() { _ = file.Close() }()
	info, err := file.Stat()
	switch {
	case err != nil:
		return nil, h.fileError(field, path, "cannot be read", "")
	case !info.Mode().IsRegular():
		return nil, h.fileError(field, path, "is not a regular file", "")
	case info.Mode().Perm()&forbidden != 0:
		return nil, h.fileError(field, path, fmt.Sprintf("mode %04o is too permissive", info.Mode().Perm()),
			fmt.Sprintf("allow no more than %04o", 0o777&^forbidden&^0o111))
	}
	content, err := limitfile.ReadAll(file, path, limit)
	if limitfile.IsTooLarge(err) {
		return nil, h.fileError(field, path, "is larger than the limit of "+limitfile.Size(limit), "")
	}
	if err != nil {
		return nil, h.fileError(field, path, "cannot be read", "")
	}
	return content, nil
}

func (h *Host) fileError(field, path, problem, hint string) error {
	return &Error{h.config.Host, StageFiles, FileInvalid, hint, fmt.Errorf("%s %s: %s", field, path, problem)}
}

func (h *Host) unknownHostKey() error {
	host, port, _ := net.SplitHostPort(h.config.Address)
	hint := fmt.Sprintf("add the output of ssh-keyscan -p %s %s after verifying the keys "+
		"on the host's console", port, host)
	err := fmt.Errorf("%s has no key for %s", h.config.KnownHostsFile, h.config.Address)
	return &Error{h.config.Host, StageHostKey, HostKeyUnknown, hint, err}
}

// hostKeyAlgorithms returns the algorithms to offer to address, except those that rely on SHA-1.
//
// An authority can sign keys of any type, but package knownhosts lists only the authority's own.
// The other types come last, because package ssh does not fall back to a known key after it has
// rejected a certificate.
func hostKeyAlgorithms(known *knownhosts.HostKeyDB, address string) []string {
	algorithms := known.HostKeyAlgorithms(address)
	if slices.ContainsFunc(known.HostKeys(address), func(key knownhosts.PublicKey) bool { return key.Cert }) {
		for _, name := range ssh.SupportedAlgorithms().HostKeys {
			if strings.Contains(name, "-cert") && !slices.Contains(algorithms, name) {
				algorithms = append(algorithms, name)
			}
		}
	}
	insecure := ssh.InsecureAlgorithms().HostKeys
	return slices.DeleteFunc(algorithms, func(name string) bool { return slices.Contains(insecure, name) })
}
