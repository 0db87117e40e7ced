package contents

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/rundigitalplatform/rookery/internal/durable"
)

// Write makes the table, the README and the [Mark] in a pool's directory say what p does, durably. It writes only a file that
// changes, and replaces none that is somebody else's: a pool may be the top of its user's disk.
func Write(dir string, p Pool, store Store) error {
	return errors.Join(writeMark(dir, p.duplicate()), writeTable(dir, p, store))
}

func writeTable(dir string, p Pool, store Store) error {
	before, err := Read(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if p.Name != before.Name || p.Site != before.Site || p.Peer != before.Peer || !slices.Equal(p.Volumes, before.Volumes) {
		p.Written = time.Now().UTC().Truncate(time.Second)
		data, err := json.MarshalIndent(p, "", "  ")
		if err != nil {
			return err
		}
		if err := durable.Replace(filepath.Join(dir, File), append(data, '\n')); err != nil {
			return err
		}
	}
	p.Volumes = slices.DeleteFunc(slices.Clone(p.Volumes), func(v Volume) bool { return v.Withdrawn }) // cp gets only a part
	return writeReadme(dir, readme(p, store))
}

func writeReadme(dir string, text []byte) error {
	path, before, err := findReadme(dir)
	if err != nil || bytes.Equal(before, text) {
		return err
	}
	return durable.Replace(path, text)
}

// findReadme returns the pool's README, or where it belongs.
func findReadme(dir string) (path string, text []byte, err error) {
	for _, name := range []string{"README-rookery.txt", "README.txt"} {
		if text, err := readFile(filepath.Join(dir, name)); err == nil && bytes.HasPrefix(text, []byte(title)) {
			return filepath.Join(dir, name), text, nil
		}
	}
	for _, name := range []string{"README.txt", "README-rookery.txt"} {
		if _, err := os.Lstat(filepath.Join(dir, name)); errors.Is(err, fs.ErrNotExist) {
			return filepath.Join(dir, name), nil, nil
		}
	}
	return "", nil, errors.New("README.txt and README-rookery.txt are somebody else's: move one away")
}

// Remove deletes what [Write] has written, and nothing else.
func Remove(dir string) (failed error) {
	if path, text, _ := findReadme(dir); text != nil { // an error is that there is none
		failed = os.Remove(path)
	}
	if _, err := Read(dir); err == nil {
		failed = errors.Join(failed, os.Remove(filepath.Join(dir, File)))
	}
	return failed
}
