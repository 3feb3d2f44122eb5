package doctor

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/tokens"
)

const maxFileBytes = 1 << 20

// checkKeys checks the key files that the settings name.
func (d *Doctor) checkKeys() {
	if keys := d.config.Codec.Keys; keys != "" {
		if _, err := codec.Open(codec.Options{Dir: keys, Current: d.config.Codec.Current}); err != nil {
			d.add("", failed("codec keys", err.Error(), "restore the keys, or correct codec in "+folder.SettingsFile))
		}
		files, _ := os.ReadDir(keys) // Open has reported the error
		for _, f := range files {
			d.checkPrivate(filepath.Join(keys, f.Name()))
		}
	}
	d.checkKeyPair("api.tls", d.config.API.TLS)
	d.checkKeyPair("gateway.tls", d.config.Gateway.TLS)
	d.checkIntercept()
}

func (d *Doctor) checkIntercept() {
	intercept := d.config.Gateway.Intercept
	if _, _, err := intercept.Open(slog.New(slog.DiscardHandler)); err != nil {
		d.add("", failed("gateway.intercept", err.Error(), "correct that file, or its path in "+folder.SettingsFile))
	}
	d.checkPrivate(intercept.CA.Key)
}

func (d *Doctor) checkKeyPair(setting string, pair config.TLS) {
	if pair.Key == "" {
		return
	}
	certificate, certificateErr := keypair.ReadPEM(pair.Certificate)
	key, keyErr := keypair.ReadPEM(pair.Key)
	_, pairErr := tls.X509KeyPair(certificate, key)
	if err := cmp.Or(certificateErr, keyErr, pairErr); err != nil {
		d.add("", failed(setting, err.Error(), "name a PEM certificate and its key in "+folder.SettingsFile))
	}
	d.checkPrivate(pair.Key)
}

// checkPrivate warns if other users may read or write a secret file. It also notes the file for checkGit.
func (d *Doctor) checkPrivate(path string) {
	if path == "" {
		return
	}
	d.secretFiles = append(d.secretFiles, path)
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o077 != 0 {
		d.add("", warning("file permissions", fmt.Sprintf("%s is open to other users (mode %o)", path, info.Mode().Perm()),
			chmodAdvice(path, info)))
	}
}

// chmodAdvice has a condition unless the file is the fleet's own. A key of the system, or one on a shared volume, is
// open to a group so that this user or another program can read it.
func chmodAdvice(path string, info fs.FileInfo) string {
	chmod := shellquote.Join("chmod", "600", absolute(path))
	here, err := os.Stat(".")
	if err == nil && ownerOf(here) == os.Geteuid() && ownerOf(info) == os.Geteuid() && isInFolder(path) {
		return chmod
	}
	return "if the fleet runs as its owner and no other user needs it: " + chmod
}

func isInFolder(path string) bool { return filepath.IsLocal(withoutLinks(path)) }

func ownerOf(info fs.FileInfo) int {
	stat, _ := info.Sys().(*syscall.Stat_t) // on every system that the CLI runs on
	return int(stat.Uid)
}

// absolute returns a path for a command. The user's shell need not be in the folder, and may be in another fleet's.
func absolute(path string) string {
	resolved, _ := folder.RealPath(path)
	return cmp.Or(resolved, path)
}

// checkList reads the file of proxies, which a clone of the folder lacks, and names the lines that a gateway will skip.
func (d *Doctor) checkList() {
	path := d.config.Gateway.UpstreamsFile
	if path == "" {
		return
	}
	options := proxylist.Options{Scheme: d.config.Gateway.UpstreamsScheme, Format: d.config.Gateway.UpstreamsFormat}
	list, err := proxylist.Check(path, options)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		d.add("", failed("list", path+" does not exist", "put your list of proxies there"))
	case err != nil:
		d.add("", failed("list", err.Error(), "correct "+path))
	case len(list.Problems) > 0:
		d.add("", warning("list", "the gateway cannot use all of "+path+"\n"+strings.Join(list.Problems, "\n"),
			"correct those lines, or remove them"))
	default:
		d.add("", diagnosis.Pass("list", path+" is valid"))
	}
	if list.HasLogins {
		d.secretFiles = append(d.secretFiles, path)
	}
}

func (d *Doctor) checkTokens() {
	token, _ := limitfile.Read(folder.TokenFile, maxFileBytes) // the file is optional
	token = bytes.TrimSpace(plaintext.Decode(token))
	d.redactor.addValue(string(token))
	d.checkPrivate(folder.TokenFile)
	path := d.config.API.TokensFile
	if path == "" {
		d.add("", warning("tokens", "api.tokensFile is not set, so every user of this machine can control the fleet",
			"set it in "+folder.SettingsFile))
		return
	}
	const create = `"egressfleet token create NAME --scope admin"`
	entries, err := tokens.List(path)
	text, _ := limitfile.Read(path, maxFileBytes) // List has read it
	text = plaintext.Decode(text)
	switch {
	case err != nil:
		d.add("", failed("tokens", err.Error(), "correct "+path+", or write a new one with "+create))
	case len(entries) == 0:
		d.add("", warning("tokens", path+" has no token, so every client is refused", "add one with "+create))
	case len(token) > 0 && !strings.Contains(strings.ToLower(string(text)), tokens.Hash(string(token))):
		d.add("", warning("tokens", fmt.Sprintf("the file %s holds a token that %s does not list", folder.TokenFile, path),
			"delete that file, or put a token from "+create+" into it"))
	default:
		d.add("", diagnosis.Pass("tokens", path+" is valid"))
	}
}

// checkMachine checks what "egressfleet up" needs from this machine.
func (d *Doctor) checkMachine(ctx context.Context) {
	_, workerErr := companion.Worker()
	_, temporalErr := companion.Temporal(ctx)
	if err := errors.Join(workerErr, temporalErr); err != nil {
		d.add("", failed("programs", err.Error(), "install egressfleet again, with the programs that come with it"))
	} else {
		d.add("", diagnosis.Pass("programs", "the worker and the Temporal CLI are installed"))
	}
	if err := disk.Check(folder.StateDir); err != nil {
		d.add("", failed("disk", err.Error(), fmt.Sprintf("free at least %d MiB", disk.MinFree>>20)))
	} else {
		d.add("", diagnosis.Pass("disk", "there is room for the database"))
	}
	d.checkAuthorities()
	if !d.settingsLoaded {
		return
	}
	if running, isFolder, err := fleetdir.Current(); isFolder && err == nil {
		d.add("", diagnosis.Pass("ports", fmt.Sprintf("this fleet is running (process %d)", running.PID)))
	} else if err := d.config.CheckPorts(ctx); err != nil {
		d.add("", failed("ports", err.Error(), "stop the other program, or choose other ports in "+folder.SettingsFile))
	} else {
		d.add("", diagnosis.Pass("ports", "all are free"))
	}
}
