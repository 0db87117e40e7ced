package site

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"sigs.k8s.io/yaml"
)

// cdiDirs are where Podman looks for the specifications of the Container Device Interface.
func cdiDirs() []string { return []string{"/etc/cdi", "/var/run/cdi"} }

// cdiDevices returns the names, as VENDOR/CLASS=NAME, that the specifications in dirs define. The error is about the
// files that could not be read.
func cdiDevices(dirs []string) (names []string, _ error) {
	var failures []error
	for _, dir := range dirs {
		entries, err := os.ReadDir(dir)
		if !errors.Is(err, fs.ErrNotExist) {
			failures = append(failures, err)
		}
		for _, entry := range entries {
			if ext := filepath.Ext(entry.Name()); !entry.IsDir() && (ext == ".json" || ext == ".yaml") {
				defined, err := readCDI(filepath.Join(dir, entry.Name()))
				names, failures = append(names, defined...), append(failures, err)
			}
		}
	}
	return names, errors.Join(failures...)
}

func readCDI(path string) (names []string, _ error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var spec struct {
		Kind    string
		Devices []struct{ Name string }
	}
	if err := yaml.Unmarshal(text, &spec); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	for _, device := range spec.Devices {
		names = append(names, spec.Kind+"="+device.Name)
	}
	return names, nil
}
