package backup

import (
	"archive/tar"
	"bytes"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

// fileOf packs parts, which are names and contents in turn.
func fileOf(t *testing.T, parts ...string) *bytes.Buffer {
	t.Helper()
	var file bytes.Buffer
	z, err := zstd.NewWriter(&file)
	if err != nil {
		t.Fatal(err)
	}
	archive := tar.NewWriter(z)
	for i := 0; i < len(parts); i += 2 {
		if err := new(Backup).writePart(archive, parts[i], []byte(parts[i+1])); err != nil {
			t.Fatal(err)
		}
	}
	if archive.Close() != nil || z.Close() != nil {
		t.Fatal("the file was not written")
	}
	return &file
}

func TestSmallFilesTakeLittleMemory(t *testing.T) {
	volumes := func(n int) string { return `{"volumes":[` + strings.Repeat("{},", n-1) + "{}]}" }
	long := []string{infoPart, volumes(20), identityPart, "{}", statePart, "", keysPart, ""}
	for range 20 {
		long = append(long, volumesDir+"/"+endPart, fmt.Sprintf(`{"lacks":%q}`, strings.Repeat("x", 3<<20)))
	}
	for name, tt := range map[string]struct {
		parts []string
		want  string
	}{
		"a million volumes": {[]string{infoPart, volumes(1e6)}, "more values"},
		"many volumes":      {[]string{infoPart, volumes(1e5)}, "more volumes"},
		"many keys":         {[]string{infoPart, "{}", identityPart, "{}", statePart, "", keysPart, strings.Repeat("- a\n", 1e6)}, "KiB"},
		"long reasons":      {long, "<nil>"},
	} {
		file := fileOf(t, tt.parts...)
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		b, err := Scan(file, nil, Visitor{})
		runtime.GC()
		runtime.ReadMemStats(&after)
		if kept := int64(after.HeapAlloc - before.HeapAlloc); !strings.Contains(fmt.Sprint(err), tt.want) || kept > 10<<20 {
			t.Errorf("%s: %.200v, want %q; %d MiB are kept", name, err, tt.want, kept>>20)
		}
		runtime.KeepAlive(b)
	}
}

func TestTenThousandVolumesOpen(t *testing.T) {
	b := Backup{Files: func(Volume) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("")), nil }}
	for i := range 10000 {
		b.Volumes = append(b.Volumes, Volume{Name: fmt.Sprintf("pvc-%036d", i), Claim: fmt.Sprint("shop/data-", i)})
	}
	var file bytes.Buffer
	if err := b.Write(&file, nil); err != nil {
		t.Fatal(err)
	}
	if got, err := Scan(&file, nil, Visitor{}); err != nil || len(got.Volumes) != len(b.Volumes) {
		t.Fatal(err)
	}
}

func TestAFileChoosesNoCostOfScrypt(t *testing.T) {
	const passphrase = "correct horse battery staple"
	r, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		t.Fatal(err)
	}
	r.SetWorkFactor(10)
	var file bytes.Buffer
	if w, err := age.Encrypt(&file, r); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	costly := strings.Replace(file.String(), " 10\n", " 19\n", 1)
	if _, err := Scan(strings.NewReader(costly), keyOf(t, passphrase), Visitor{}); !strings.Contains(fmt.Sprint(err), "work factor too large") {
		t.Error(err)
	}
}
