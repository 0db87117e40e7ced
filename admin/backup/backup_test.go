package backup

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/rundigitalplatform/rookery/volume/damage"
)

func keyOf(t *testing.T, text string) *Key {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte("# a comment\n"+text+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	key, err := ReadKey(path)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func TestRoundTrip(t *testing.T) {
	//lint:ignore SA1019 users have such keys
	pair, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	made := time.Unix(1e9, 0).UTC()
	b := Backup{Info: Info{Cluster: "ab12", Made: made, Revision: 7, Peers: []string{"pi1"}}, Identity: []byte(`{"secret":1}`), State: bytes.Repeat([]byte("state"), 1e5)}
	phrase, public, secret := keyOf(t, "correct horse"), keyOf(t, pair.Recipient().String()), keyOf(t, pair.String())
	for name, tt := range map[string]struct{ seal, open *Key }{"plain": {}, "a passphrase": {phrase, phrase}, "a key pair": {public, secret}} {
		var buf bytes.Buffer
		if err := b.Write(&buf, tt.seal); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if tt.seal != nil && bytes.Contains(buf.Bytes(), []byte("secret")) {
			t.Errorf("%s: it can be read", name)
		}
		got, err := Read(bytes.NewReader(buf.Bytes()), tt.open)
		if err != nil || got.Revision != 7 || !bytes.Equal(got.State, b.State) || !bytes.Equal(got.Identity, b.Identity) || !got.Made.Equal(made) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
		for _, n := range []int{0, 10, buf.Len() / 2, buf.Len() - 1} {
			if _, err := Read(bytes.NewReader(buf.Bytes()[:n]), tt.open); err == nil {
				t.Errorf("%s: the first %d of %d bytes were accepted", name, n, buf.Len())
			}
		}
		flipped := bytes.Clone(buf.Bytes())
		flipped[len(flipped)/2] ^= 1
		if _, err := Read(bytes.NewReader(flipped), tt.open); err == nil {
			t.Errorf("%s: a flipped bit was accepted", name)
		}
		if tt.seal == nil {
			continue
		}
		if _, err := Read(bytes.NewReader(buf.Bytes()), nil); !errors.Is(err, ErrKey) {
			t.Errorf("%s, without the key: %v", name, err)
		}
		if _, err := Read(bytes.NewReader(buf.Bytes()), keyOf(t, "another")); err == nil {
			t.Errorf("%s: another key opens it", name)
		}
	}
	var buf bytes.Buffer
	if err := b.Write(&buf, public); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(&buf, public); err == nil || !strings.Contains(err.Error(), "secret part") {
		t.Errorf("the public part opens it: %v", err)
	}
}

// sample is a backup with volumes: one of several pieces, one empty, one that cannot be opened, and one that is cut off.
func sample() (*Backup, map[string]string) {
	long := strings.Repeat("0123456789abcdef", piece/16+5)
	b := &Backup{Info: Info{Cluster: "ab12", Made: time.Unix(1e9, 0).UTC()}, Identity: []byte("id"), State: []byte("state")}
	for _, name := range []string{"long", "empty", "away", "cut", "short"} {
		b.Volumes = append(b.Volumes, Volume{Name: "pvc-" + name, Claim: "shop/" + name, Size: 1 << 30})
	}
	b.Files = func(v Volume) (io.ReadCloser, error) {
		switch v.Claim {
		case "shop/long":
			return io.NopCloser(strings.NewReader(long)), nil
		case "shop/away":
			return nil, errors.New("h3 is away")
		case "shop/cut":
			return io.NopCloser(io.MultiReader(strings.NewReader("begun"), iotest.ErrReader(io.ErrUnexpectedEOF))), nil
		case "shop/short":
			return io.NopCloser(iotest.OneByteReader(strings.NewReader("short"))), nil
		}
		return io.NopCloser(strings.NewReader("")), nil
	}
	return b, map[string]string{"shop/long": long, "shop/short": "short"}
}

func TestVolumes(t *testing.T) {
	key := keyOf(t, "correct horse")
	for _, key := range []*Key{nil, key} {
		b, want := sample()
		file, atMost := b.Open(key)
		data, err := io.ReadAll(file)
		if err != nil || atMost < 10<<30 {
			t.Fatal(atMost, err)
		}
		have := map[string]string{}
		got, err := ReadVolumes(bytes.NewReader(data), key, func(v Volume, files io.Reader) error {
			text, err := io.ReadAll(files)
			if err == nil {
				have[v.Claim] = string(text)
			} else if v.Claim != "shop/cut" {
				t.Errorf("%s: %v", v.Claim, err)
			}
			return nil
		})
		if err != nil || !maps.Equal(have, want) {
			t.Fatalf("there are %d volumes, %v", len(have), err)
		}
		for i, lacks := range []string{"", "", "h3 is away", "unexpected EOF", ""} {
			if v := got.Volumes[i]; v != b.Volumes[i] || v.Lacks != lacks || v.Bytes != int64(len(want[v.Claim])) && v.Claim != "shop/cut" {
				t.Errorf("%+v, written as %+v", v, b.Volumes[i])
			}
		}
		for _, n := range []int{len(data) / 2, len(data) - 1} {
			if _, err := Read(bytes.NewReader(data[:n]), key); err == nil {
				t.Errorf("the first %d of %d bytes were accepted", n, len(data))
			}
		}
		full := errors.New("the disk is full")
		if _, err := ReadVolumes(bytes.NewReader(data), key, func(Volume, io.Reader) error { return full }); !errors.Is(err, full) {
			t.Errorf("an error in between: %v", err)
		}
	}
}

// A volume is refused before all of the file has been read: what is in the tar file has to be what was written.
func TestDamagedVolume(t *testing.T) {
	b, _ := sample()
	var whole bytes.Buffer
	if err := b.Write(&whole, nil); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(part string, data []byte) ([]byte, bool){
		"another byte": func(part string, data []byte) ([]byte, bool) {
			return bytes.Replace(data, []byte("short"), []byte("shirt"), 1), true
		},
		"a piece is missing":      func(part string, data []byte) ([]byte, bool) { return data, part != "volumes/pvc-long/tar-000002" },
		"an end is missing":       func(part string, data []byte) ([]byte, bool) { return data, part != "volumes/pvc-long/end.json" },
		"all after it is missing": func(part string, data []byte) ([]byte, bool) { return data, !strings.Contains(part, "pvc-short") },
	} {
		z, err := zstd.NewReader(bytes.NewReader(whole.Bytes()))
		if err != nil {
			t.Fatal(err)
		}
		var changed bytes.Buffer
		zw, err := zstd.NewWriter(&changed)
		if err != nil {
			t.Fatal(err)
		}
		in, out := tar.NewReader(z), tar.NewWriter(zw)
		for {
			h, err := in.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			data, err2 := io.ReadAll(in)
			if err := errors.Join(err, err2); err != nil {
				t.Fatal(err)
			}
			if strings.HasPrefix(h.Name, volumesDir) && !strings.HasSuffix(h.Name, endPart) || strings.HasSuffix(name, "missing") {
				var keep bool
				if data, keep = change(h.Name, data); !keep {
					continue
				}
			}
			if err := b.writePart(out, h.Name, data); err != nil {
				t.Fatal(err)
			}
		}
		if err := errors.Join(out.Close(), zw.Close()); err != nil {
			t.Fatal(err)
		}
		z.Close()
		if _, err := Read(&changed, nil); err == nil || !strings.Contains(err.Error(), "damaged") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOld(t *testing.T) {
	names := []string{"notes.txt", "rookery-ab-20260101-000000.tar.zst", "rookery-ab-20260102-000000.tar.zst.age", "rookery-ab-20260103-000000.tar.zst", "rookery-cd-20250101-000000.tar.zst", "rookery-ab-mine"}
	if got := Old(names, "ab", 2); !slices.Equal(got, names[1:2]) {
		t.Errorf("old: %q", got)
	}
	if got := Old(names, "ab", 0); len(got) != 2 {
		t.Errorf("the last one is never old: %q", got)
	}
	if got := Old(nil, "ab", 3); len(got) != 0 {
		t.Errorf("old: %q", got)
	}
}

func TestAVolumeWithDamagedFilesIsSavedAndNotWhole(t *testing.T) {
	b, _ := sample()
	b.Volumes = b.Volumes[:1]
	b.Files = func(Volume) (io.ReadCloser, error) {
		return io.NopCloser(io.MultiReader(strings.NewReader("the rest"), iotest.ErrReader(&damage.LeftOut{Files: "bad"}))), nil
	}
	var file, saved bytes.Buffer
	if err := b.Write(&file, nil); err != nil {
		t.Fatal(err)
	}
	got, err := ReadVolumes(&file, nil, func(_ Volume, files io.Reader) error { _, err := saved.ReadFrom(files); return err })
	if err != nil || saved.String() != "the rest" {
		t.Fatalf("it has %q: %v", &saved, err)
	}
	if err := got.Lacking(); err == nil || !strings.Contains(err.Error(), "damaged: bad") {
		t.Errorf("it lacks: %v", err)
	}
}
