package deploy

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestLogThatWasCutIsCompleted(t *testing.T) {
	for answers, complete := range map[string]bool{"abc abc": true, "abc a! abc": true, "abc abc! abc! abc!": false, "a abc abc": true, "a ab abc abc": true, "abc a a a": false} {
		var out strings.Builder
		l, left := &logCopy{to: &out}, strings.Fields(answers)
		open := func(*logCopy) (io.ReadCloser, error) {
			text := left[0]
			left = left[1:]
			if text, breaks := strings.CutSuffix(text, "!"); breaks {
				return io.NopCloser(io.MultiReader(strings.NewReader(text), iotest.ErrReader(io.ErrUnexpectedEOF))), nil
			}
			return io.NopCloser(strings.NewReader(text)), nil
		}
		if _, err := l.pass(open); err != nil {
			t.Fatal(err)
		}
		if err := l.complete(open); (err == nil) != complete || out.String() != "abc" {
			t.Errorf("the answers %q give %q and the error %v", answers, out.String(), err)
		}
	}
}
