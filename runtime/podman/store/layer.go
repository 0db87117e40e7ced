package store

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/vbatts/tar-split/tar/asm"
	tarsplit "github.com/vbatts/tar-split/tar/storage"

	"github.com/rundigitalplatform/rookery/runtime"
)

// ReadContent tells what an image consists of. [runtime.ErrNotFound] if a layer cannot be made a tar file again, as one
// that is in another store.
func ReadContent(dir, id string) (runtime.ImageContent, error) {
	id = strings.TrimPrefix(id, "sha256:")
	config, err := ReadConfig(dir, id)
	if err != nil {
		return runtime.ImageContent{}, err
	}
	var parts struct {
		RootFS struct {
			DiffIDs []string `json:"diff_ids"`
		} `json:"rootfs"`
	}
	if err := json.Unmarshal(config, &parts); err != nil {
		return runtime.ImageContent{}, fmt.Errorf("read the configuration of image %s: %w", id, err)
	}
	layers, err := readLayers(dir)
	if err != nil {
		return runtime.ImageContent{}, err
	}
	out := runtime.ImageContent{Config: config}
	for _, digest := range parts.RootFS.DiffIDs {
		at, ok := find(dir, layers, digest)
		if !ok {
			return runtime.ImageContent{}, fmt.Errorf("read image %s: layer %s: %w", id, digest, runtime.ErrNotFound)
		}
		out.Layers = append(out.Layers, runtime.ImageLayer{Digest: digest, Size: at.Size})
	}
	return out, nil
}

// ReadConfig reads the configuration of an image. [runtime.ErrNotFound] if the storage does not have it.
func ReadConfig(dir, id string) ([]byte, error) {
	id = strings.TrimPrefix(id, "sha256:")
	config, err := os.ReadFile(filepath.Join(dir, driver(dir)+"-images", id, fileOf("sha256:"+id)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the configuration of image %s: %w", id, runtime.ErrNotFound)
	}
	return config, err
}

// OpenLayer makes the tar file of a layer again, from its byte offset on. Whoever reads it checks its digest.
func OpenLayer(dir, digest string, offset int64) (io.ReadCloser, error) {
	layers, err := readLayers(dir)
	if err != nil {
		return nil, err
	}
	at, ok := find(dir, layers, digest)
	if !ok {
		return nil, fmt.Errorf("read layer %s: %w", digest, runtime.ErrNotFound)
	}
	list, err := os.Open(splitFile(dir, at.ID))
	if err != nil {
		return nil, err
	}
	unzipped, err := gzip.NewReader(list)
	if err != nil {
		list.Close()
		return nil, fmt.Errorf("read layer %s: its list of files: %w", digest, err)
	}
	files, err := os.OpenRoot(layerDir(dir, at.ID))
	if err != nil {
		list.Close()
		return nil, err
	}
	r, w := io.Pipe()
	go func() {
		err := asm.WriteOutputTarStream(inLayer{files}, tarsplit.NewJSONUnpacker(unzipped), &from{w, offset})
		w.CloseWithError(errors.Join(err, files.Close(), list.Close())) // nil: the end
	}()
	return r, nil
}

// find is a layer that can be made a tar file again.
func find(dir string, all []layer, digest string) (layer, bool) {
	for _, at := range all {
		if at.Digest != digest || at.Size <= 0 {
			continue
		}
		if _, err := os.Stat(splitFile(dir, at.ID)); err != nil {
			continue
		}
		if _, err := os.Stat(filepath.Join(dir, "overlay", at.ID, "composefs-data")); err == nil {
			continue // its files have other names
		}
		return at, true
	}
	return layer{}, false
}

// driver is overlay or vfs. After a change the storage has the files of both, and the one in use has the newer list.
func driver(dir string) string {
	found, newest := "overlay", time.Time{}
	for _, name := range []string{"overlay", "vfs"} {
		if list, err := os.Stat(filepath.Join(dir, name+"-images", "images.json")); err == nil && list.ModTime().After(newest) {
			found, newest = name, list.ModTime()
		}
	}
	return found
}

func readLayers(dir string) ([]layer, error) {
	list := filepath.Join(dir, driver(dir)+"-layers", "layers.json")
	layers, _, err := readList[layer](list, "Podman's list of layers", "layers.lock")
	return layers, err
}

// layerDir has the files of a layer; with vfs, those of its parents too.
func layerDir(dir, id string) string {
	if driver(dir) == "vfs" {
		return filepath.Join(dir, "vfs", "dir", id)
	}
	return filepath.Join(dir, "overlay", id, "diff")
}

func splitFile(dir, id string) string {
	return filepath.Join(dir, driver(dir)+"-layers", id+".tar-split.gz")
}

// inLayer opens a layer's files and nothing else: a link in it may lead anywhere.
type inLayer struct{ root *os.Root }

func (l inLayer) Get(name string) (io.ReadCloser, error) {
	return l.root.Open(strings.TrimLeft(filepath.Clean(name), "/"))
}

// from leaves out the first bytes.
type from struct {
	to   io.Writer
	skip int64
}

func (f *from) Write(p []byte) (int, error) {
	out := min(f.skip, int64(len(p)))
	f.skip -= out
	if int(out) == len(p) {
		return len(p), nil
	}
	n, err := f.to.Write(p[out:])
	return int(out) + n, err
}
