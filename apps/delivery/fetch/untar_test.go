package fetch

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// archiveOf has entries as NAME=TEXT, NAME->TARGET, NAME=>HARD LINK, NAME/ or NAME| for a pipe.
func archiveOf(t testing.TB, entries string) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, e := range strings.Fields(entries) {
		h, text := tar.Header{Name: e, Typeflag: tar.TypeDir, Mode: 0o4777}, ""
		if name, target, ok := strings.Cut(e, "->"); ok {
			h.Name, h.Linkname, h.Typeflag = name, target, tar.TypeSymlink
		} else if name, target, ok := strings.Cut(e, "=>"); ok {
			h.Name, h.Linkname, h.Typeflag = name, target, tar.TypeLink
		} else if name, content, ok := strings.Cut(e, "="); ok {
			h.Name, h.Size, h.Typeflag, text = name, int64(len(content)), tar.TypeReg, content
		} else if strings.HasSuffix(e, "|") {
			h.Typeflag = tar.TypeFifo
		}
		if err := w.WriteHeader(&h); err != nil {
			t.Fatal(err)
		}
		w.Write([]byte(text))
	}
	w.Close()
	return out.Bytes()
}

func zipped(data []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	w.Write(data)
	w.Close()
	return out.Bytes()
}

func TestUntar(t *testing.T) {
	for entries, want := range map[string]string{
		"./ ./d/ ./d/a=1 e/f/b=2 c=>d/a l->d gone->x": "c=1 d/a=1 e/f/b=2 gone->x l->d",
		"../a=1": "leads out", "d/../../a=1": "leads out", "/a=1": "leads out", "../d/": "leads out",
		"l->/etc": "leads out", "l->..": "leads out", "d/l->.. m->d/l/..": "leads out", "a->b b->a": "in a circle",
		"l->.. l/a=1": "leads out", "a=>../outside": "hard link", "a=1 a=2": "twice", "p|": "pipe",
	} {
		top := t.TempDir()
		must(t, os.WriteFile(filepath.Join(top, "outside"), nil, 0o644))
		err := Untar(bytes.NewReader(archiveOf(t, entries)), filepath.Join(top, "into"))
		if got := listing(t, filepath.Join(top, "into")); err == nil && got != want {
			t.Errorf("%s: got %s, want %s", entries, got, want)
		}
		if err != nil && (!strings.Contains(err.Error(), want) || listing(t, top) != "outside=") {
			t.Errorf("%s: got %v and %s, want %s", entries, err, listing(t, top), want)
		}
	}
}

func TestUntarRefusesWhatIsCutOff(t *testing.T) {
	plain := archiveOf(t, "a=1 b=2")
	for step, whole := range map[int][]byte{256: plain, 5: zipped(plain)} {
		must(t, Untar(bytes.NewReader(whole), t.TempDir()))
		for n := 0; n < len(whole); n += step {
			if Untar(bytes.NewReader(whole[:n]), t.TempDir()) == nil {
				t.Errorf("%d of %d bytes are taken for whole", n, len(whole))
			}
		}
	}
}

func TestTreesAreBounded(t *testing.T) {
	for entries, want := range map[string]string{"a=1234 b=>a c=>a": "MiB", "a/b/c/d/e=1 f=1": "files", "a=1234 b=1234": "<nil>"} {
		err := fill(t.TempDir(), "", func(into *tree) error {
			into.bytes, into.entries = 8, 4
			return into.untar(bytes.NewReader(archiveOf(t, entries)))
		})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", entries, err, want)
		}
	}
}

func FuzzUntar(f *testing.F) {
	f.Add(archiveOf(f, "d/ d/a=1 l->d m->l/.. h=>d/a"))
	f.Fuzz(func(t *testing.T, data []byte) {
		top := t.TempDir()
		err := Untar(bytes.NewReader(data), filepath.Join(top, "into"))
		if all, _ := os.ReadDir(top); len(all) != 1 || err != nil && listing(t, top) != "" {
			t.Errorf("after %v there is %s", err, listing(t, top))
		}
	})
}
