package links

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/raftstore"
)

// Two peers may both have read the token before either uses the link.
func TestOnlyOnePeerUsesALink(t *testing.T) {
	store := raftstore.NewMemory()
	here, there := New(store, time.Hour), New(store, time.Hour)
	code, err := here.Make(t.Context(), func(id string) (string, error) { return id, nil })
	id, ok := there.Token(code)
	if err != nil || !ok {
		t.Fatal(ok, err)
	}
	if kv, _ := store.Get(keyPrefix + id); bytes.Contains(kv.Value, []byte(id)) || kv.Expires == 0 {
		t.Errorf("the store has the token in clear text, or for ever: %q", kv.Value)
	}
	if first, second := there.Use(t.Context(), id), here.Use(t.Context(), id); first != nil || !errors.Is(second, ErrUsed) {
		t.Errorf("the first use: %v; the second: %v", first, second)
	}
}
