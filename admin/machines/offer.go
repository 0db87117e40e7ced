package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Offer is what machines can be given.
type Offer struct {
	Version  string
	Arch     string   // of Program, by Go's name
	Program  string   // the path of rookery
	Packages []string // paths of .deb and .rpm files: rookery's, and what a machine without internet lacks
}

// Packages lists the package files of a directory. Of rookery's for one architecture only the newest counts.
func Packages(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("look for packages: %w", err)
	}
	var all []string
	newest := map[string]os.FileInfo{}
	for _, e := range entries {
		_, end := architecture(e.Name())
		if end == "" {
			continue
		}
		if !ours(e.Name()) {
			all = append(all, filepath.Join(dir, e.Name()))
			continue
		}
		info, err := e.Info()
		if err != nil {
			return nil, fmt.Errorf("look for packages: %w", err)
		}
		if was := newest[end]; was == nil || info.ModTime().After(was.ModTime()) {
			newest[end] = info
		}
	}
	for _, info := range newest {
		all = append(all, filepath.Join(dir, info.Name()))
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("look for packages: there is no .deb or .rpm file in %s", dir)
	}
	return all, nil
}

func ours(name string) bool {
	return strings.HasPrefix(name, "rookery_") || strings.HasPrefix(name, "rookery-")
}

// endings of package files, with the architectures that they are for, by Go's names; "": any.
var endings = map[string]string{
	"_amd64.deb": "amd64", "_arm64.deb": "arm64", "_armhf.deb": "arm", "_all.deb": "",
	".x86_64.rpm": "amd64", ".aarch64.rpm": "arm64", ".armv7hl.rpm": "arm", ".noarch.rpm": "",
}

// architecture returns what a package is for, and the end of its name that says so; "": it is no package.
func architecture(name string) (arch, end string) {
	for end, arch := range endings {
		if strings.HasSuffix(name, end) {
			return arch, end
		}
	}
	return "", ""
}

// packages are those that a machine can take. Without one of rookery they are none.
func (o Offer) packages(m Machine) (fit []string) {
	form := map[string]string{"apt-get": ".deb", "dnf": ".rpm"}[m.Installer]
	has := false
	for _, path := range o.Packages {
		name := filepath.Base(path)
		arch, end := architecture(name)
		if form == "" || filepath.Ext(end) != form || arch != "" && arch != m.Arch {
			continue
		}
		fit = append(fit, path)
		has = has || ours(name)
	}
	if !has {
		return nil
	}
	return fit
}
