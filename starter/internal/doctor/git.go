package doctor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// gitState says how near a file is to being published.
type gitState int

const (
	outOfGit  gitState = iota // ignored, encrypted, missing, or in no repository
	stageable                 // "git add -A" would stage it
	tracked
)

// checkGit must follow the checks that fill secretFiles.
func (d *Doctor) checkGit(ctx context.Context) {
	d.secretFiles = append(d.secretFiles, folder.StateDir)
	for _, path := range d.secretFiles {
		path = withoutLinks(path)
		ignore := "add it to " + folder.IgnoreFile
		if !filepath.IsLocal(path) { // the folder's rules do not reach it
			ignore = "add its name to " + filepath.Join(filepath.Dir(path), folder.IgnoreFile)
		}
		d.checkOutOfGit(ctx, path, ignore, untrackAdvice(path)+", "+ignore)
	}

	for _, url := range []config.SecretURL{d.config.Notify.URL, d.config.Notify.Heartbeat} {
		if d.isInSettingsFile(url.Value) {
			move := fmt.Sprintf("move %s to a file in secrets/, name that in %[1]sFile", url.Key)
			d.checkOutOfGit(ctx, folder.SettingsFile, move, move)
		}
	}
	if d.isInSettingsFile(d.config.Gateway.UpstreamsURL) {
		const move = "move gateway.upstreamsURL to the variable " + config.EnvPrefix + "GATEWAY_UPSTREAMS_URL"
		d.checkOutOfGit(ctx, folder.SettingsFile, move, move)
	}
}

// untrackAdvice names the file's directory, because its repository need not be the folder's.
func untrackAdvice(path string) string {
	dir, name := filepath.Split(absolute(path))
	command := shellquote.Join("git", "-C", filepath.Clean(dir), "rm", "-r", "--cached", "--", name)
	return `save it in any other clone that needs it, where a pull will delete it; then run "` + command + `"`
}

// withoutLinks returns a file's real path, relative to the folder, or path itself if there is no such file.
func withoutLinks(path string) string {
	here, hereErr := folder.RealPath(".")
	target, targetErr := folder.RealPath(path)
	relative, err := filepath.Rel(here, target)
	if cmp.Or(hereErr, targetErr, err) != nil {
		return path
	}
	return relative
}

func (d *Doctor) isInSettingsFile(value config.Secret) bool {
	return value != "" && bytes.Contains(d.config.Text, []byte(value))
}

func (d *Doctor) checkOutOfGit(ctx context.Context, path, ifStageable, ifTracked string) {
	switch state, err := gitStateOf(ctx, path); {
	case err != nil:
		d.add("", unknown("git", "cannot tell whether git tracks a secret: "+err.Error(), `make "git status" work here`))
	case state == tracked:
		d.add("", failed("git", path+" holds a secret, and git tracks it",
			ifTracked+", and replace the secret if it was ever pushed"))
	case state == stageable:
		d.add("", warning("git", path+` holds a secret, and "git add" would stage it`, ifStageable))
	}
}

// gitStateOf asks the repository that has the file or directory itself, which need not be the folder's.
func gitStateOf(ctx context.Context, path string) (gitState, error) {
	path, err := folder.RealPath(path)
	if errors.Is(err, os.ErrNotExist) {
		return outOfGit, nil
	}
	if err != nil {
		return outOfGit, err
	}
	dir, name := filepath.Split(path)
	// Without a repository, git need not be installed.
	if !folder.IsInRepository(filepath.Clean(dir)) {
		return outOfGit, nil
	}

	filter, filterErr := runGit(ctx, dir, "check-attr", "filter", "--", name)
	inIndex, indexErr := runGit(ctx, dir, "ls-files", "--cached", "--", name)
	notIgnored, ignoreErr := runGit(ctx, dir, "ls-files", "--others", "--exclude-standard", "--", name)
	switch err := cmp.Or(filterErr, indexErr, ignoreErr); {
	case err != nil:
		return outOfGit, err
	case strings.HasSuffix(filter, "crypt"): // the filters of git-crypt and transcrypt
		return outOfGit, nil
	case inIndex != "":
		return tracked, nil
	case notIgnored != "":
		return stageable, nil
	default:
		return outOfGit, nil
	}
}

func runGit(ctx context.Context, dir string, args ...string) (string, error) {
	args = append([]string{"-C", dir, "--literal-pathspecs"}, args...)
	out, err := exec.CommandContext(ctx, "git", args...).Output() //nolint:gosec // the file's name follows "--"
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		firstLine, _, _ := strings.Cut(string(exit.Stderr), "\n")
		return "", fmt.Errorf("%w: %s", err, firstLine)
	}
	return strings.TrimSpace(string(out)), err
}
