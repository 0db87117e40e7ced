package keyring

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/rundigitalplatform/rookery/cluster/keyring/tpm"
	"github.com/rundigitalplatform/rookery/internal/durable"
)

// Sealing says whether keys are sealed to the machine's TPM.
type Sealing int

const (
	SealNever Sealing = iota
	// SealAuto seals where the TPM works, but not on a machine that has its keys in clear text: somebody may count on copies of
	// that file.
	SealAuto
	SealAlways
)

// File is where a machine keeps keys: in clear text at Path, or sealed beside it. Only the owner can read either.
type File struct {
	Path    string
	TPM     tpm.Device
	Sealing Sealing
}

// sealed has a name of its own, so that nobody takes it for a copy that is of use elsewhere.
func (f File) sealed() string { return f.Path + ".sealed" }

// Sealed tells whether there are sealed keys.
func (f File) Sealed() bool { return exists(f.sealed()) }

// Unprotected tells whether there are keys in clear text on a machine with a TPM, although nobody has asked for that.
func (f File) Unprotected() bool {
	return f.Sealing == SealAuto && exists(f.Path) && exists(string(f.TPM))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// Read returns the keys of both files; none if there is neither. With an error it returns those of the other file.
func (f File) Read() (keys []Key, err error) {
	for _, path := range []string{f.sealed(), f.Path} {
		some, failed := f.read(path)
		keys, err = union(keys, some), errors.Join(err, failed)
	}
	return keys, err
}

func (f File) read(path string) (keys []Key, err error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil && path == f.sealed() {
		data, err = f.TPM.Unseal(data)
	}
	if err == nil {
		keys, err = Decode(data)
	}
	if err != nil {
		return nil, fmt.Errorf("read the keys of Secrets in %s: %w", path, err)
	}
	return keys, nil
}

// Write replaces the keys. After a power loss there are the old ones, the new ones, or both. A file that cannot be read is kept
// as NAME.unreadable: the TPM may work again.
func (f File) Write(keys []Key) error {
	if err := f.write(keys); err != nil {
		return fmt.Errorf("write the keys of Secrets: %w", err)
	}
	return nil
}

func (f File) write(keys []Key) error {
	data, err := Encode(keys)
	if err != nil {
		return err
	}
	to, other := f.Path, f.sealed()
	if f.seals() {
		sealed, err := f.TPM.Seal(data)
		if err == nil {
			data, to, other = sealed, other, to
		} else if f.Sealing == SealAlways || f.Sealed() { // what was sealed is not laid open unasked
			return fmt.Errorf("%w; to do without it, set `secrets-keys-seal: never`", err)
		}
	}
	for _, path := range []string{to, other} {
		if _, err := f.read(path); err != nil {
			if err := os.Rename(path, path+".unreadable"); err != nil {
				return err
			}
		}
	}
	if err := durable.Replace(to, data); err != nil {
		return err
	}
	return os.RemoveAll(other)
}

func (f File) seals() bool {
	return f.Sealing == SealAlways || f.Sealing == SealAuto && (f.Sealed() || !exists(f.Path))
}

// misplaced tells whether there are keys in the other form than is wanted.
func (f File) misplaced() bool {
	if f.seals() {
		return exists(f.Path)
	}
	return f.Sealed()
}

func union(keys, more []Key) []Key {
	for _, k := range more {
		if !has(keys, k.Name) {
			keys = append(keys, k)
		}
	}
	return keys
}
