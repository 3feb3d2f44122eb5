package registry

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// maxSymlinks matches the Linux limit.
const maxSymlinks = 40

// watchPathsOf returns every symlink on the way to path, then the file itself or the first
// missing component. Kubernetes updates a mounted Secret by swapping a symlink, which causes no
// event in the target's directory.
func watchPathsOf(path string) []string {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil
	}
	var paths []string
	dir, rest := string(filepath.Separator), splitPath(path)
	for links := 0; len(rest) > 0 && links < maxSymlinks; {
		next := filepath.Join(dir, rest[0])
		rest = rest[1:]
		info, err := os.Lstat(next)
		switch {
		case err != nil:
			return append(paths, next)
		case info.Mode()&os.ModeSymlink != 0:
			paths = append(paths, next)
			dir, rest = followLink(next, rest)
			links++
		case len(rest) == 0:
			paths = append(paths, next)
		default:
			dir = next
		}
	}
	return paths
}

// followLink restarts the walk at the link's target.
func followLink(link string, rest []string) (dir string, remaining []string) {
	target, err := os.Readlink(link)
	if err != nil {
		return link, nil
	}
	if !filepath.IsAbs(target) {
		target = filepath.Join(filepath.Dir(link), target)
	}
	return string(filepath.Separator), append(splitPath(target), rest...)
}

func splitPath(path string) []string {
	return slices.DeleteFunc(strings.Split(filepath.Clean(path), string(filepath.Separator)),
		func(part string) bool { return part == "" })
}

func (f fileList) watchPaths() []string {
	var all []string
	for _, path := range f {
		all = append(all, watchPathsOf(path)...)
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}
