package backup

import (
	"cmp"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// This file is about the place of the folder, which is the working directory.

// gatewayDir returns where the folder's gateway keeps its state.
func gatewayDir(cfg settings.Folder) string {
	return cmp.Or(cfg.Gateway.StateDir, filepath.Join(folder.StateDir, statedir.GatewayDir))
}

// owner returns the user and the group of the folder.
func owner() (uid, gid int, _ error) {
	var info syscall.Stat_t
	err := syscall.Stat(".", &info)
	return int(info.Uid), int(info.Gid), err
}

// isHome reports whether the folder is the home directory of this user or of its owner, for whom root may be acting.
func isHome() bool {
	if home, err := os.UserHomeDir(); err == nil && isSameFile(".", home) {
		return true
	}
	uid, _, err := owner()
	if err != nil {
		return false
	}
	account, err := user.LookupId(strconv.Itoa(uid))
	return err == nil && isSameFile(".", account.HomeDir)
}

// becomeOwner makes a process of root act as the folder's owner from now on, so that the service can read what it
// writes. Changing the owner of each file afterwards would let that user's links lead root elsewhere.
func becomeOwner() error {
	uid, gid, err := owner()
	if err != nil || os.Geteuid() != 0 || uid == 0 {
		return err
	}
	err = syscall.Setgroups(nil)
	if err == nil {
		err = syscall.Setgid(gid)
	}
	if err == nil {
		err = syscall.Setuid(uid)
	}
	if err != nil {
		return fmt.Errorf("cannot act as the folder's owner, user %d: %w; run the command as that user", uid, err)
	}
	here, err := os.Getwd()
	if err == nil {
		_, err = os.Stat(here)
	}
	if err != nil {
		return fmt.Errorf("the folder's owner, user %d, cannot reach it: %w; let that user enter its parents", uid, err)
	}
	return nil
}

func isHidden(name string) bool { return strings.HasPrefix(name, ".") }

func isSameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}
