package selfupdate

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/admin/bundle"
	"github.com/rundigitalplatform/rookery/admin/machines"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newKey(t *testing.T) *bundle.PrivateKey {
	private, _, err := bundle.GenerateKey("")
	if err != nil {
		t.Fatal(err)
	}
	return must(bundle.ParsePrivateKey(string(private), nil))
}

func script(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "rookery")
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

func headerOf(t *testing.T, program, version string, key *bundle.PrivateKey) (h bundle.Header) {
	site := bundle.Site{
		Offer:  machines.Offer{Version: version, Arch: runtime.GOARCH, Program: script(t, program)},
		Series: bundle.Series{Name: "site", Serial: 1, Key: key}, Out: io.Discard,
	}
	path := filepath.Join(t.TempDir(), "bundle")
	err := site.Pack(t.Context(), path)
	if err == nil {
		err = bundle.ReadFile(path, nil, func(r *bundle.Reader) error { h = r.Header; return nil })
	}
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestReplace(t *testing.T) {
	const good, failing, other = "#!/bin/sh\necho rookery 2.0.0", "#!/bin/sh\nexit 3", "#!/bin/sh\necho rookery 1.0.0"
	key := newKey(t)
	for _, tt := range []struct {
		name, packed, sent, version string
		key                         *bundle.PrivateKey
		want                        string
	}{
		{"newer", good, good, "2.0.0", key, ""},
		{"unsigned", good, good, "2.0.0", nil, "not signed"},
		{"foreign", good, good, "2.0.0", newKey(t), "trusts only"},
		{"the same version", other, other, "1.0.0", key, "not newer"},
		{"older", good, good, "0.9.0", key, "not newer"},
		{"changed on the way", good, other, "2.0.0", key, "not the one that was signed"},
		{"cut off", good, good[:12], "2.0.0", key, "EOF"},
		{"it fails", failing, failing, "2.0.0", key, "does not run"},
		{"it is another version", other, other, "2.0.0", key, "should have version 2.0.0"},
	} {
		p := &Program{Path: script(t, "old"), Version: "1.0.0"}
		var header bundle.Header
		body := must(Body(headerOf(t, tt.packed, tt.version, tt.key), strings.NewReader(tt.sent)))
		content := must(ReadBody(body, &header))
		_, err := p.Replace(t.Context(), header, []bundle.PublicKey{key.Public()}, content)
		if (err == nil) != (tt.want == "") || !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		}
		want := map[bool]string{true: good, false: "old"}[tt.want == ""]
		if has, files := must(os.ReadFile(p.Path)), must(os.ReadDir(filepath.Dir(p.Path))); string(has) != want || len(files) != 1 {
			t.Errorf("%s: the program is %q, among %v", tt.name, has, files)
		}
	}
}

func TestASecondUpdateCannotGoBack(t *testing.T) {
	key, p := newKey(t), &Program{Path: script(t, "old"), Version: "1.0.0"}
	for i, version := range []string{"3.0.0", "2.0.0"} {
		text := "#!/bin/sh\necho rookery " + version
		_, err := p.Replace(t.Context(), headerOf(t, text, version, key), []bundle.PublicKey{key.Public()}, strings.NewReader(text))
		if (err == nil) != (i == 0) {
			t.Errorf("%s: %v", version, err)
		}
	}
}

func TestKeyFile(t *testing.T) {
	file, a, b := KeyFile(t.TempDir()), newKey(t).Public(), newKey(t).Public()
	if _, err := file.Required(t.Context()); err == nil {
		t.Error("no key is no error")
	}
	for i, key := range []bundle.PublicKey{a, b, b, a} {
		if err := file.Set(t.Context(), key, i < 3); err != nil {
			t.Fatal(err)
		}
	}
	if keys, err := file.Required(t.Context()); err != nil || len(keys) != 1 || !keys[0].Equal(b) {
		t.Errorf("%v, %v", keys, err)
	}
}
