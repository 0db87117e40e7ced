package apiserver

import (
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/raftstore"
)

func TestSurplus(t *testing.T) {
	// Events are ten minutes apart, and have one byte. A warning ends in "!".
	for _, tt := range []struct {
		what, events string
		limit        int64
		want         string
	}{
		{"none", "", 0, ""},
		{"all fit", "a/1 b/1 a/2", 3, ""},
		{"the oldest go", "a/3 a/2 a/1", 1, "a/3 a/2"},
		{"a warning outlasts later news", "a/1! a/2 a/3", 1, "a/2 a/3"},
		{"but not for ever", "a/1! a/2 a/3 a/4 a/5", 1, "a/2 a/3 a/1! a/4"},
		{"a flood takes only its own", "a/1 b/1! b/2! b/3! b/4!", 3, "b/1! b/2!"},
		{"two floods share the rest", "c/1 a/1 a/2 a/3 b/1 b/2 b/3 b/4", 5, "a/1 b/1 b/2"},
	} {
		var events []*raftstore.KV
		for i, key := range strings.Fields(tt.events) {
			events = append(events, &raftstore.KV{Key: key, Value: []byte{0}, ModRevision: int64(i), Expires: int64(600 * i)})
		}
		var got []string
		for _, kv := range surplusEvents(events, tt.limit, func(kv *raftstore.KV) bool { return strings.HasSuffix(kv.Key, "!") }) {
			got = append(got, kv.Key)
		}
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: %v are deleted, want %s", tt.what, got, tt.want)
		}
	}
}
