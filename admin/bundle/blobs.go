package bundle

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"
)

// Blobs is a directory with layers and configurations, each named as [BlobPart] says. An unpacked bundle is one.
type Blobs string

func (b Blobs) path(digest string) string { return filepath.Join(string(b), BlobPart(digest)) }

// Has reports whether the blob is there.
func (b Blobs) Has(digest string) bool {
	_, err := os.Stat(b.path(digest))
	return err == nil
}

// Add stores a blob, and returns its digest. With a digest that is wanted, any other content is an error.
func (b Blobs) Add(content io.Reader, want string) (digest string, err error) {
	dir := filepath.Join(string(b), Images)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	f, err := os.CreateTemp(dir, "new-*")
	if err != nil {
		return "", err
	}
	defer os.Remove(f.Name())
	sum := sha256.New()
	_, err = io.Copy(io.MultiWriter(f, sum), content)
	if err := errors.Join(err, f.Close()); err != nil {
		return "", err
	}
	if digest = digestOf(sum); want != "" && digest != want {
		return "", fmt.Errorf("what should be %s has the digest %s", want, digest)
	}
	return digest, os.Rename(f.Name(), b.path(digest))
}

// Archive returns a docker archive of an image, all of whose blobs are there. The caller closes it.
func (b Blobs) Archive(image Image) io.ReadCloser {
	r, w := io.Pipe()
	go func() { w.CloseWithError(b.writeArchive(w, image)) }()
	return r
}

func (b Blobs) writeArchive(to io.Writer, image Image) error {
	name := func(digest string) string { return filepath.Base(BlobPart(digest)) }
	entry := archiveEntry{Config: name(image.ID), RepoTags: image.Names, Layers: []string{}}
	for _, layer := range image.Layers {
		entry.Layers = append(entry.Layers, name(layer))
	}
	manifest, err := json.Marshal([]archiveEntry{entry})
	if err != nil {
		return err
	}
	t := tar.NewWriter(to)
	if err := addBytes(t, "manifest.json", manifest, time.Time{}); err != nil {
		return err
	}
	written := map[string]bool{}
	for _, digest := range append([]string{image.ID}, image.Layers...) {
		if written[digest] {
			continue
		}
		written[digest] = true
		part := Part{Name: name(digest), Path: b.path(digest), Digest: digest}
		if err := part.measure(namedFormat); err != nil {
			return err
		}
		if err := add(t, part, time.Time{}, io.Discard); err != nil {
			return fmt.Errorf("read %s: %w", part.Path, err)
		}
	}
	return t.Close()
}

// archiveEntry is an image in the manifest.json of a docker archive.
type archiveEntry struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// addArchive stores each file of a docker archive of one image by its digest, which makes blobs of its layers and its
// configuration. It returns the digest of the latter.
func (b Blobs) addArchive(archive io.Reader) (id string, err error) {
	var manifest []archiveEntry
	digests := map[string]string{}
	for t := tar.NewReader(archive); err == nil; {
		var head *tar.Header
		switch head, err = t.Next(); {
		case err != nil || head.Typeflag != tar.TypeReg:
		case head.Name == "manifest.json":
			err = json.NewDecoder(t).Decode(&manifest)
		default:
			digests[head.Name], err = b.Add(t, "")
		}
	}
	if !errors.Is(err, io.EOF) {
		return "", err
	}
	if len(manifest) != 1 || digests[manifest[0].Config] == "" {
		return "", errors.New("the archive that Podman has written has no image")
	}
	return digests[manifest[0].Config], nil
}

// Describe reads the configuration of an image, and returns the image without its names.
func (b Blobs) Describe(id string) (Image, error) {
	text, err := os.ReadFile(b.path(id))
	if err != nil {
		return Image{}, fmt.Errorf("read the configuration of image %s: %w", id, err)
	}
	var config struct {
		Architecture string
		RootFS       struct {
			DiffIDs []string `json:"diff_ids"`
		}
	}
	if err := json.Unmarshal(text, &config); err != nil {
		return Image{}, fmt.Errorf("read the configuration of image %s: %w", id, err)
	}
	return Image{ID: id, Arch: config.Architecture, Layers: config.RootFS.DiffIDs}, nil
}
