package backup

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"
)

// withImages has the images a and b, which share their lower layer. open may replace what is read of a blob.
func withImages(t *testing.T, open func(text string) (io.Reader, error)) (b *Backup, file []byte) {
	t.Helper()
	texts := map[string]string{}
	blob := func(name string) Blob {
		noise := make([]byte, 300<<10)
		rand.NewChaCha8(sha256.Sum256([]byte(name))).Read(noise)
		digest := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(name+string(noise))))
		texts[digest] = name + string(noise)
		return Blob{digest, int64(len(texts[digest]))}
	}
	b = &Backup{Identity: []byte("{}"), State: []byte("state"), Info: Info{Images: &Images{List: []Image{
		{Names: []string{"a"}, Config: blob("a.json"), Layers: []Blob{blob("base"), blob("a.tar")}},
		{Names: []string{"b"}, Config: blob("b.json"), Layers: []Blob{blob("base"), blob("b.tar")}},
	}}}}
	b.SaveImages()
	b.Blobs = func(blob Blob, config bool) (io.ReadCloser, error) {
		if config != (texts[blob.Digest][1:6] == ".json") {
			t.Errorf("%.6s is asked for with config = %t", texts[blob.Digest], config)
		}
		r, err := open(texts[blob.Digest])
		return io.NopCloser(r), err
	}
	var out bytes.Buffer
	if err := b.Write(&out, nil); err != nil {
		t.Fatal(err)
	}
	return b, out.Bytes()
}

func asItIs(text string) (io.Reader, error) { return strings.NewReader(text), nil }

func TestASharedLayerIsStoredOnce(t *testing.T) {
	_, file := withImages(t, asItIs)
	blobs := 0
	b, err := Scan(bytes.NewReader(file), nil, Visitor{Blob: func(Blob, io.Reader) error { blobs++; return nil }})
	if err != nil {
		t.Fatal(err)
	}
	if blobs != 5 || b.Lacking() != nil || len(b.Images.Restorable()) != 2 || b.Format != plainFormat {
		t.Errorf("format %d has %d blobs, and lacks: %v", b.Format, blobs, b.Lacking())
	}
}

func TestAnImageThatCannotBeReadCostsNoOther(t *testing.T) {
	gone := errors.New("the peer is gone")
	for name, fault := range map[string]func(text string) (io.Reader, error){
		"the peer is gone": func(string) (io.Reader, error) { return nil, gone },
		"is gone": func(text string) (io.Reader, error) {
			return io.MultiReader(strings.NewReader(text[:9]), iotest.ErrReader(gone)), nil
		},
		"checksum": func(text string) (io.Reader, error) { return asItIs("x" + text[1:]) },
	} {
		written, file := withImages(t, func(text string) (io.Reader, error) {
			if strings.HasPrefix(text, "a.tar") {
				return fault(text)
			}
			return asItIs(text)
		})
		read, err := Read(bytes.NewReader(file), nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range []*Backup{written, read} {
			if lacks := fmt.Sprint(b.Lacking()); fmt.Sprint(b.Images.Restorable()) != "[b]" || !strings.Contains(lacks, name) {
				t.Errorf("%s: it has %v, and says: %s", name, b.Images.Restorable(), lacks)
			}
		}
	}
}

func TestTheImagesBeforeACutAreSalvaged(t *testing.T) {
	_, file := withImages(t, asItIs)
	part := file[:len(file)-100<<10]
	if _, err := Read(bytes.NewReader(part), nil); !errors.Is(err, ErrDamaged) {
		t.Errorf("a part was read: %v", err)
	}
	b, err := ReadSalvaged(bytes.NewReader(part), nil)
	if err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(b.Images.Restorable()) != "[a]" || b.Lacking() == nil {
		t.Errorf("it has %v, and says: %v", b.Images.Restorable(), b.Lacking())
	}
}
