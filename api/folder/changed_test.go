package folder

import (
	"os"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/internal/testing/deepdir"
)

func TestSpanOfLongPaths(t *testing.T) {
	top, old := t.TempDir(), time.Unix(1e9, 0)
	if err := os.Chtimes(deepdir.Make(t, top), old, old); err != nil {
		t.Fatal(err)
	}
	if span, err := SpanOf(top); err != nil || !span.First.Equal(old) {
		t.Errorf("got %v, %v; want a span from %v", span, err, old)
	}
}
