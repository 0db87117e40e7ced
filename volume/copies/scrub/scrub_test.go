package scrub

import (
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
)

func TestOverwriteKeepsWhatAPodHasWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // by its clock no file has just changed
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		dir := t.TempDir()
		path := filepath.Join(dir, "file")
		rotten := func() Flaw {
			must(os.WriteFile(path, []byte("g??d"), 0o600))
			scan := Scan{After: Sums{}}
			must(scan.Tree(t.Context(), dir, true))
			for key := range scan.After { // only a disk changes a file without its ctime
				scan.Before = Sums{key: crc32.ChecksumIEEE([]byte("good"))}
			}
			if must(scan.Tree(t.Context(), dir, true)); len(scan.Flaws) != 1 {
				t.Fatalf("the flaws are %v", scan.Flaws)
			}
			return scan.Flaws[0]
		}
		for _, c := range []struct{ written, donated, want string }{
			{donated: "good", want: "good"},
			{donated: "evil", want: "g??d"},
			{donated: "goo", want: "g??d"},
			{written: "newer", donated: "good", want: "newer"},
		} {
			flaw := rotten()
			if c.written != "" {
				must(os.WriteFile(path, []byte(c.written), 0o600))
			}
			refused := flaw.Overwrite(dir, []byte(c.donated))
			text, err := os.ReadFile(path)
			if must(err); string(text) != c.want || (refused == nil) != (c.want == "good") {
				t.Errorf("%+v: the file has %q: %v", c, text, refused)
			}
		}
	})
}

func TestADonorKnowsItsOwnRot(t *testing.T) {
	dir, scan := t.TempDir(), Scan{After: Sums{}}
	if err := errors.Join(os.WriteFile(dir+"/file", make([]byte, 9000), 0o600), scan.Tree(t.Context(), dir, false)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []bool{false, true} {
		if rotten, err := scan.After.Refute(Flaw{Path: "file", Offset: 4096, Length: 4096}, dir); rotten != want || err != nil {
			t.Errorf("rotten is %t, want %t: %v", rotten, want, err)
		}
		for key := range scan.After {
			scan.After[key]++
		}
	}
}
