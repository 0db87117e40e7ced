package keyring

import (
	"bytes"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rundigitalplatform/rookery/cluster/keyring/tpm"
	"github.com/rundigitalplatform/rookery/raftstore"
	"github.com/rundigitalplatform/rookery/test/swtpm"
)

// written is a file with one key.
func written(t *testing.T, device string, how Sealing) (File, []Key) {
	t.Helper()
	f := File{Path: filepath.Join(t.TempDir(), "keys"), TPM: tpm.Device(device), Sealing: how}
	k, err := newKey()
	if err == nil {
		err = f.Write([]Key{k})
	}
	if err != nil {
		t.Fatal(err)
	}
	return f, []Key{k}
}

func opened(t *testing.T, f File, want []Key) *Ring {
	t.Helper()
	r, err := Open(f, raftstore.NewMemory())
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(r.Keys(), want) {
		t.Fatalf("it has %d keys, want %d: %v", len(r.Keys()), len(want), r.Unreadable())
	}
	return r
}

func TestSealing(t *testing.T) {
	chip, _ := swtpm.Start(t, t.TempDir())
	for _, tt := range []struct {
		name, device string
		before, now  Sealing
		sealed       bool
	}{
		{"a new machine", chip, SealAuto, SealAuto, true},
		{"one without a TPM", chip + "-none", SealAuto, SealAuto, false},
		{"one of an earlier version", chip, SealNever, SealAuto, false},
		{"turned on", chip, SealNever, SealAlways, true},
		{"turned off", chip, SealAuto, SealNever, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f, keys := written(t, tt.device, tt.before)
			f.Sealing = tt.now
			opened(t, f, keys)
			opened(t, f, keys)
			if want := tt.name == "one of an earlier version"; f.Unprotected() != want {
				t.Errorf("it warns: %v", !want)
			}
			files, err := filepath.Glob(f.Path + "*")
			if err != nil || len(files) != 1 {
				t.Fatal(files, err)
			}
			data, err := os.ReadFile(files[0])
			if open := bytes.Contains(data, base64.StdEncoding.AppendEncode(nil, keys[0].secret[:])); err != nil || open == tt.sealed || f.Sealed() != tt.sealed {
				t.Errorf("%s has the key in clear text: %v, %v", files[0], open, err)
			}
		})
	}
}

func TestSealedKeysNeedTheirTPM(t *testing.T) {
	memory := t.TempDir()
	chip, cut := swtpm.Start(t, memory)
	f, keys := written(t, chip, SealAuto)
	for range 5 { // more than it allows wrong passwords
		cut()
		_, cut = swtpm.Start(t, memory)
		opened(t, f, keys)
	}
	cut()
	if r := opened(t, f, nil); r.Unreadable() == nil || r.Add(keys) == nil || exists(f.Path) {
		t.Error("without its TPM it does not complain, or lays the keys open")
	}
	other, _ := swtpm.Start(t, t.TempDir())
	f.TPM = tpm.Device(other)
	if err := opened(t, f, nil).Add(keys); err != nil { // as from another peer
		t.Fatal(err)
	}
	if opened(t, f, keys).Unreadable() != nil || !exists(f.sealed()+".unreadable") {
		t.Error("the file of the first TPM is not set aside")
	}
}

func TestFile(t *testing.T) {
	k, err := newKey()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "keys")
	f := File{Path: path}
	if keys, err := f.Read(); err != nil || len(keys) != 0 {
		t.Errorf("no file: %v, %v", keys, err)
	}
	if err := f.Write([]Key{k}); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("its mode is %v, %v", info.Mode(), err)
	}
	if keys, err := f.Read(); err != nil || !slices.Equal(keys, []Key{k}) {
		t.Errorf("read back: %v, %v", keys, err)
	}
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{
		"empty": nil, "another name": bytes.Replace(data, []byte("name: k"), []byte("name: x"), 1), "another file": []byte("kind: Pod\n"), "a short secret": bytes.Replace(data, []byte("secret: "), []byte("secret: abcd"), 1),
	} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if keys, err := f.Read(); err == nil {
			t.Errorf("%s: read as %v", name, keys)
		}
	}
}
