package bundle

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newKey(t *testing.T) (key *PrivateKey, private, public []byte) {
	private, public, err := GenerateKey("")
	if err != nil {
		t.Fatal(err)
	}
	return must(ParsePrivateKey(string(private), nil)), private, public
}

func put(t *testing.T, path string, data []byte) string {
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func signed(t *testing.T, key *PrivateKey) []byte {
	var file bytes.Buffer
	parts := []Part{{Name: Program, Path: put(t, filepath.Join(t.TempDir(), "p"), []byte("program"))}}
	if err := writeSigned(&file, Info{Name: "site", Serial: 7, Version: "1.2.3", Arch: "arm64"}, parts, key, nil); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// entry is a file of a bundle.
type entry struct{ name, content string }

func entriesOf(file []byte) (all []entry) {
	z := must(zstd.NewReader(bytes.NewReader(file)))
	defer z.Close()
	for r := tar.NewReader(z); ; {
		head, err := r.Next()
		if err != nil {
			return all
		}
		all = append(all, entry{head.Name, string(must(io.ReadAll(r)))})
	}
}

// repack makes a bundle with a valid checksum, as tar and zstd would.
func repack(t *testing.T, all ...entry) []byte {
	var file bytes.Buffer
	z := must(zstd.NewWriter(&file))
	archive := tar.NewWriter(z)
	var errs []error
	for _, e := range all {
		errs = append(errs, addBytes(archive, e.name, []byte(e.content), Info{}.Made))
	}
	if err := errors.Join(append(errs, archive.Close(), z.Close())...); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestOnlyWhatATrustedKeyHasSignedPasses(t *testing.T) {
	key, _, _ := newKey(t)
	other, _, _ := newKey(t)
	whole := signed(t, key)
	e := entriesOf(whole)
	list, signature, program := e[0], e[1], e[2]
	edited := func(old, new string) entry { return entry{list.name, strings.Replace(list.content, old, new, 1)} }
	for name, tt := range map[string]struct {
		file []byte
		want string
	}{
		"whole":             {whole, "<nil>"},
		"packed again":      {repack(t, e...), "<nil>"},
		"another program":   {repack(t, list, signature, entry{Program, "changed"}), "is not what its list says"},
		"a longer program":  {repack(t, list, signature, entry{Program, "a longer one"}), "was changed"},
		"a second program":  {repack(t, list, signature, program, entry{Program, "changed"}), "not in its list"},
		"a higher serial":   {repack(t, edited(`"serial": 7`, `"serial": 8`), signature, program), "after it was signed"},
		"no signature":      {repack(t, list, program), "its signature is missing"},
		"no key either":     {repack(t, edited(key.Public().String(), ""), program), "is not signed"},
		"another signature": {repack(t, list, entriesOf(signed(t, other))[1], program), "after it was signed"},
		"another key":       {signed(t, other), "signed by the key " + other.Public().ID()},
		"unsigned":          {signed(t, nil), "is not signed"},
		"a part is missing": {repack(t, list, signature), "cut off"},
		"cut off":           {whole[:len(whole)-5], "cut off"},
		"a later format":    {repack(t, edited(`"format": 2`, `"format": 3`), signature), "newer program"},
		"of 179ee37":        {must(os.ReadFile("testdata/179ee37.tar.zst")), "is not signed"},
	} {
		info, err := Unpack(bytes.NewReader(tt.file), t.TempDir())
		if err == nil {
			err = info.Trusted([]PublicKey{key.Public()})
		}
		if !strings.Contains(fmt.Sprint(err), tt.want) {
			t.Errorf("%s: %v, want %q", name, err, tt.want)
		}
	}
}

func TestAListWithoutDigestsOrWithControlCharactersIsRefused(t *testing.T) {
	for _, list := range []string{
		`{"format":2,"name":"a","serial":1,"version":"1","arch":"arm","parts":[{"name":"rookery"}]}`,
		`{"format":2,"name":"a","serial":1,"version":"\u001b[2J","arch":"arm"}`,
		`{"format":2,"name":"../a","serial":1,"version":"1","arch":"arm"}`,
		`{"format":2,"name":"a","serial":1,"version":"1","arch":"arm","images":[{"id":"../../x","arch":"arm"}]}`,
		`{"format":1,"name":"a"}`,
	} {
		if _, err := (Header{Info: []byte(list)}).Parse(); err == nil {
			t.Errorf("%s is taken", list)
		}
	}
}

// The file was written by that commit's Write. Each part has its own name as its content.
func TestABundleOf179ee37Opens(t *testing.T) {
	dir := t.TempDir()
	info, err := unpackFile("testdata/179ee37.tar.zst", dir, nil)
	if err != nil || info.Version != "0.1.0" || len(info.Parts) != 3 || !slices.Equal(info.Programs(), []string{"amd64"}) {
		t.Fatalf("%+v, %v", info, err)
	}
	for _, part := range info.Parts {
		if content, err := os.ReadFile(filepath.Join(dir, part.Name)); string(content) != part.Name {
			t.Errorf("%s has %q, %v", part.Name, content, err)
		}
	}
}

func TestMinisignTakesOurKeysAndSignaturesAndWeTakeIts(t *testing.T) {
	dir := t.TempDir()
	minisign := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), "minisign", args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("minisign %s: %v (`make deps-test` installs it)\n%s", args, err, out)
		}
		return string(out)
	}
	_, private, public := newKey(t)
	put(t, dir+"/ours.key", private)
	put(t, dir+"/ours.pub", public)
	minisign("-G", "-W", "-s", "its.key", "-p", "its.pub")
	for _, name := range []string{"ours", "its"} {
		key := must(ParsePrivateKey(string(must(os.ReadFile(dir+"/"+name+".key"))), nil))
		trusted := must(ParsePublicKey(string(must(os.ReadFile(dir + "/" + name + ".pub")))))
		e := entriesOf(signed(t, key))
		put(t, dir+"/"+infoPart, []byte(e[0].content))
		put(t, dir+"/"+signaturePart, []byte(e[1].content))
		if out := minisign("-V", "-H", "-m", infoPart, "-p", name+".pub"); !strings.Contains(out, "rookery bundle site 7") {
			t.Errorf("minisign says of %s: %s", name, out)
		}
		minisign("-S", "-W", "-m", infoPart, "-s", name+".key")
		info, err := Header{[]byte(e[0].content), must(os.ReadFile(dir + "/" + signaturePart))}.Parse()
		if err := errors.Join(err, info.Trusted([]PublicKey{trusted})); err != nil {
			t.Errorf("minisign's signature with the key %s: %v", name, err)
		}
	}
}
