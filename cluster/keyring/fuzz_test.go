package keyring

import (
	"slices"
	"testing"
)

// FuzzDecode: a file of keys, as other peers and backups bring it, is refused, or has keys that are whole.
func FuzzDecode(f *testing.F) {
	key, err := newKey()
	if err != nil {
		f.Fatal(err)
	}
	for _, keys := range [][]Key{nil, {key}} {
		data, err := Encode(keys)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := Decode(data)
		if err != nil {
			return
		}
		again, err := Encode(keys)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Decode(again); err != nil || !slices.Equal(got, keys) {
			t.Errorf("%v became %v, %v", keys, got, err)
		}
	})
}
