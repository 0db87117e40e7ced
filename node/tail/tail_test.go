package tail

import (
	"slices"
	"testing"
)

func TestTheEndIsKeptInWholeLines(t *testing.T) {
	for in, want := range map[string]string{
		"": "", "one\n": "one\n", "one\ntwo\n": "one\ntwo\n", "zero\none\ntwo\n": "one\ntwo\n", "zero\none\nthree\n": "three\n",
		"a line that is much too long\n": "oo long\n", "a\xffb": "a?b",
	} {
		for _, piece := range []int{1, 3, 100} {
			b := &Buffer{Max: 8}
			for p := range slices.Chunk([]byte(in), piece) {
				b.Write(p)
			}
			if b.String() != want {
				t.Errorf("%q in pieces of %d: %q, want %q", in, piece, b, want)
			}
		}
	}
}
