package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// AccessError names the files that this user cannot use because they belong to another.
type AccessError struct{ Problem, Fix string }

func (e *AccessError) Error() string { return e.Problem + "; " + e.Fix }

// Needs has the files that a fleet uses. Paths that are empty or do not exist are fine.
type Needs struct {
	Read  []string // files that it only reads
	State []string // its own files, and the directories into which it writes

	// Folder is the fleet folder, and StateDir holds nothing but the fleet's state. They limit what the advice offers to
	// chown, so leave out one that is uncertain.
	Folder, StateDir string
}

// CheckAccess returns an *AccessError if another user's files keep this one from using what the fleet needs.
//
// It asks the system rather than comparing owners, because a group or an ACL may grant access, as on a volume of
// Kubernetes with an fsGroup.
func CheckAccess(needs Needs) error {
	var denied []string
	owners := map[int]bool{}
	for _, path := range slices.Concat(needs.State, needs.Read) {
		obstacle, owner := findObstacle(path, slices.Contains(needs.State, path))
		if obstacle != "" && !slices.Contains(denied, obstacle) {
			denied = append(denied, obstacle)
			owners[owner] = true
		}
	}
	if len(denied) == 0 {
		return nil
	}

	var names []string
	for owner := range owners {
		names = append(names, userName(owner))
	}
	slices.Sort(names)
	return &AccessError{
		Problem: fmt.Sprintf("user %s cannot use these files of %s: %s",
			userName(os.Geteuid()), strings.Join(names, " and "), strings.Join(denied, ", ")),
		Fix: needs.fix(denied),
	}
}

// findObstacle returns the file or directory of another user that denies access to path, or "".
func findObstacle(path string, isState bool) (obstacle string, owner int) {
	info, err := os.Stat(path)
	if parent := filepath.Dir(path); errors.Is(err, fs.ErrPermission) && parent != path {
		return findObstacle(parent, false)
	}
	if err != nil || int(statOf(info).Uid) == os.Geteuid() {
		return "", 0
	}

	var needed uint32
	switch {
	case info.Mode().IsRegular():
		needed = unix.R_OK
	case info.IsDir() && isState:
		needed = unix.R_OK | unix.W_OK | unix.X_OK
	case info.IsDir():
		needed = unix.X_OK
	default: // a socket, which the next start replaces
		return "", 0
	}
	if err := unix.Access(path, needed); !errors.Is(err, unix.EACCES) {
		return "", 0
	}
	return filepath.Clean(path), int(statOf(info).Uid)
}

// fix ends with the command, if there is one, so that it is easy to copy.
func (n Needs) fix(denied []string) string {
	var targets, others []string
	for _, obstacle := range denied {
		target := n.chownTarget(obstacle)
		if target == "" {
			others = append(others, obstacle)
		} else if !slices.Contains(targets, target) {
			targets = append(targets, target)
		}
	}
	if len(others) == 0 {
		return "take them back with: " + chownCommand(targets...)
	}

	fix := fmt.Sprintf("ask the owner of %s for access, or use a copy of your own", strings.Join(others, ", "))
	if info, err := os.Stat(n.Folder); err == nil && !isMine(n.Folder) {
		fix = fmt.Sprintf("run the command as the folder's owner, %s, or ask for access", userName(int(statOf(info).Uid)))
	} else if slices.ContainsFunc(others, n.isState) {
		// A copy of the state would be a second fleet with the same instances.
		fix = fmt.Sprintf("run the command as the owner of %s, or ask for access", strings.Join(others, ", "))
	}
	if len(targets) > 0 {
		fix += "; take the others back with: " + chownCommand(targets...)
	}
	return fix
}

func (n Needs) isState(obstacle string) bool {
	return slices.ContainsFunc(n.State, func(path string) bool { return filepath.Clean(path) == obstacle })
}

// userName returns the number of a user who has no name.
func userName(uid int) string {
	id := strconv.Itoa(uid)
	if account, err := user.LookupId(id); err == nil {
		return account.Username
	}
	return id
}
