package raftstore

import (
	"bytes"
	"slices"
	"testing"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

func TestWalkExport(t *testing.T) {
	tx := iradix.New[*KV]().Txn()
	for _, key := range []string{"/b", "/a"} {
		tx.Insert([]byte(key), &KV{Key: key, Value: []byte("value of " + key)})
	}
	var whole bytes.Buffer
	if err := (&image{tree: tx.CommitOnly()}).write(&whole); err != nil {
		t.Fatal(err)
	}
	var values []string
	note := func(kv *KV) error { values = append(values, string(kv.Value)); return nil }
	err := WalkExport(bytes.NewReader(whole.Bytes()), note)
	if err != nil || !slices.Equal(values, []string{"value of /a", "value of /b"}) {
		t.Errorf("%q, %v", values, err)
	}
	for i := range whole.Len() {
		flipped := bytes.Clone(whole.Bytes())
		flipped[i] ^= 1
		if WalkExport(bytes.NewReader(flipped), note) == nil || WalkExport(bytes.NewReader(whole.Bytes()[:i]), note) == nil {
			t.Errorf("damage at byte %d was accepted", i)
		}
	}
}
