package fileops

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

func indexOf(t *testing.T, dir, path string) *bytes.Buffer {
	t.Helper()
	var index bytes.Buffer
	if err := WriteIndex(t.Context(), &index, dir, path); err != nil {
		t.Fatal(err)
	}
	return &index
}

func TestCompare(t *testing.T) {
	for _, c := range []struct{ path, kept, live, want string }{
		{},
		{kept: "echo 1 >a/new", live: "echo 1 >a.new", want: "only-kept a/new 1, only-live a.new 1"},
		{kept: "echo 1 >>a/b/f", live: "echo 1 >>a-b", want: "newer a/b/f 1, older a-b 1"},
		{kept: "echo 1 >>a-b; touch -d 2021-01-01 a-b", live: "echo 2 >>a-b", want: "older a-b 1"},
		{kept: "chmod 600 a-b", live: "chmod 700 a; touch a", want: "unlike a-b 1"},
		{live: "rm -r a", want: "only-kept a 2"},
		{live: "rm -r a; ln -s ../outside a", want: "unlike a 2"},
		{kept: "touch -d 2021-01-01 x; touch y", want: "only-kept y 1, only-kept x 1"},
		{kept: `touch "$(printf 'a/\n\377')"`, want: "only-kept a/\n\xff 1"},
		{live: "mkdir .rookery-restore; touch .rookery-restore/f"},
		{path: "a/b", kept: "touch a/b/new a/g", want: "only-kept a/b/new 1"},
		{path: "a/b", live: "rm -r a", want: "only-kept a/b 1"},
		{path: "out/secret", live: "rm out"},
		{path: "nothing"},
	} {
		top := t.TempDir()
		shell(t, top, `mkdir -p outside kept/a/b; touch outside/secret; cd kept; ln -s ../outside out
			touch -d 2020-01-01 a/b/f a/g a-b; cp -a . ../live; `+c.kept+"\ncd ../live; "+c.live)
		d, err := Compare(indexOf(t, top+"/kept", c.path), indexOf(t, top+"/live", c.path))
		var got []string
		for _, item := range d.Items {
			side := item.Kept
			if side == nil {
				side = item.Live
			}
			got = append(got, fmt.Sprintf("%s %s %d", item.State, item.Path, side.Files))
		}
		if strings.Join(got, ", ") != c.want || err != nil {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}

func TestALargeDifferenceIsCountedAndHasTheNewest(t *testing.T) {
	kept := t.TempDir()
	shell(t, kept, "seq 2500 | xargs touch -d 2020-01-01; touch 1 999")
	d, err := Compare(indexOf(t, kept, ""), indexOf(t, t.TempDir(), ""))
	if err != nil || d.Counts[OnlyKept] != 2500 || len(d.Items) != maxChanges {
		t.Fatalf("%v with %d items: %v", d.Counts, len(d.Items), err)
	}
	if first := d.Items[0].Path + d.Items[1].Path; first != "1999" && first != "9991" {
		t.Errorf("it begins with %+v", d.Items[:2])
	}
}

func TestAnIndexThatIsCutOffIsNoSmallerTree(t *testing.T) {
	dir := t.TempDir()
	shell(t, dir, "mkdir a; touch a/f b")
	whole := indexOf(t, dir, "").Bytes()
	for n := range len(whole) {
		if d, err := Compare(bytes.NewReader(whole[:n]), bytes.NewReader(whole)); err == nil {
			t.Errorf("%d of %d bytes: %+v", n, len(whole), d)
		}
	}
}
