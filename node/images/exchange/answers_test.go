package exchange

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/node/images"
	"github.com/rundigitalplatform/rookery/runtime"
)

// A peer that does not stop talking is not listened to for ever.
func TestEndlessAnswer(t *testing.T) {
	endless := &endless{}
	x := New(Config{Do: func(string, *http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(io.MultiReader(strings.NewReader(`{"id":"`), endless))}, nil
	}})
	if _, err := x.askOne(t.Context(), "two", images.Wanted{}); err == nil || endless.read > 2*maxAnswer {
		t.Errorf("%d bytes were read: %v", endless.read, err)
	}
}

type endless struct{ read int }

func (e *endless) Read(b []byte) (int, error) {
	for i := range b {
		b[i] = 'x'
	}
	e.read += len(b)
	return len(b), nil
}

// FuzzAnswer: what another peer offers is refused, or becomes an archive whose files are what their names say.
func FuzzAnswer(f *testing.F) {
	config, layer := []byte(`{"architecture":""}`), []byte("layer")
	offer := answer{images.Offer{ID: digestOf(config), Name: "reg.test/a:1"},
		runtime.ImageContent{Config: config, Layers: []runtime.ImageLayer{{Digest: digestOf(layer), Size: int64(len(layer))}}}}
	for _, size := range []int64{int64(len(layer)), -1, 1 << 60} {
		offer.Layers[0].Size = size
		whole, err := json.Marshal(offer)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(whole, layer)
	}
	f.Fuzz(func(t *testing.T, text, layer []byte) {
		var a answer
		if json.Unmarshal(text, &a) != nil {
			return
		}
		if foreign, err := foreignOf(a.Config); err != nil || foreign != "" {
			return
		}
		from := func(_ context.Context, _ string, offset int64) (io.ReadCloser, error) {
			if offset > int64(len(layer)) {
				return nil, errors.New("there is no more")
			}
			return io.NopCloser(bytes.NewReader(layer[offset:])), nil
		}
		var archive bytes.Buffer
		if writeArchive(t.Context(), &archive, a, a.Name, []source{from}) != nil {
			return
		}
		for r := tar.NewReader(&archive); ; {
			h, err := r.Next()
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			data, err := io.ReadAll(r)
			if name := strings.TrimSuffix(h.Name, path.Ext(h.Name)); err != nil || h.Name != "manifest.json" && digestOf(data) != "sha256:"+name {
				t.Errorf("%q has the digest %s, %v", h.Name, digestOf(data), err)
			}
		}
	})
}
