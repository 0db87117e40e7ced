package images

import (
	"archive/tar"
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/runtime"
)

const (
	// maxManifest is what registries take, in bytes.
	maxManifest = 4 << 20
	// maxManifests bounds the bytes of all that are remembered of one archive; a real one has a kilobyte or two.
	maxManifests = 16 << 20
	// unnamed is the repository of the digests of an image that has no name.
	unnamed = "localhost/unnamed"
)

// manifests are the indexes and manifests of an archive: by digest, the digests that each one leads to.
type manifests map[string][]string

// readManifests finds those among the blobs of an OCI archive, which `docker save` writes too from Docker 25 on. Their
// digests are computed, not believed. An older docker archive has none.
func readManifests(archive io.Reader) (manifests, error) {
	out, kept := manifests{}, 0
	for t := tar.NewReader(archive); ; {
		header, err := t.Next()
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			return out, err
		}
		if path.Dir(path.Clean(header.Name)) != "blobs/sha256" || header.Size > maxManifest {
			continue
		}
		blob := bufio.NewReader(t)
		if head, err := blob.Peek(1); err != nil || head[0] != '{' {
			continue // a layer
		}
		data, err := io.ReadAll(blob)
		if err != nil {
			return out, err
		}
		if to := children(data); len(to) > 0 {
			if kept += len(data) + sha256.BlockSize; kept > maxManifests {
				return out, errors.New("it has more manifests than any real archive")
			}
			out[fmt.Sprintf("sha256:%x", sha256.Sum256(data))] = to
		}
	}
}

// children are the manifests of an index, or the configuration of a manifest; none of any other blob.
func children(blob []byte) (out []string) {
	type descriptor struct{ Digest string }
	var parsed struct {
		Config    descriptor
		Manifests []descriptor
	}
	if json.Unmarshal(blob, &parsed) != nil {
		return nil
	}
	for _, d := range append(parsed.Manifests, parsed.Config) {
		if d.Digest != "" {
			out = append(out, d.Digest)
		}
	}
	return out
}

// of are the digests that lead to an image, whose id is that of its configuration: the manifest's, then the indexes'.
func (all manifests) of(id string) []string {
	parents := map[string][]string{}
	for _, digest := range slices.Sorted(maps.Keys(all)) {
		for _, child := range all[digest] {
			parents[child] = append(parents[child], digest)
		}
	}
	found, seen := []string{id}, map[string]bool{id: true}
	for i := 0; i < len(found); i++ {
		for _, digest := range parents[found[i]] {
			if !seen[digest] {
				found, seen[digest] = append(found, digest), true
			}
		}
	}
	return found[1:]
}

// namesOf are the names by digest that an archive has for an image.
func (all manifests) namesOf(image runtime.Image) (out []string) {
	names := image.Names
	if len(names) == 0 {
		names = []string{unnamed}
	}
	for _, name := range names {
		for _, digest := range all.of(image.ID) {
			out = append(out, repository(name)+"@"+digest)
		}
	}
	return out
}

// load gives an archive to the engine, which forgets its digests, and reads them on the way.
func (m *Manager) load(ctx context.Context, archive io.Reader) (names []string, found manifests, err error) {
	r, w := io.Pipe()
	done := make(chan error)
	go func() {
		var err error
		found, err = readManifests(r)
		_, rest := io.Copy(io.Discard, r) // the engine must not wait for this reader
		done <- errors.Join(err, rest)
	}()
	names, err = m.cfg.Engine.LoadImage(ctx, io.TeeReader(archive, w))
	w.Close()
	if unread := <-done; unread != nil && err == nil {
		m.cfg.Logger.Warn("read the digests of an archive", "images", names, "err", unread)
	}
	return names, found, err
}

// NoteLoaded writes into a manager's file that images were loaded by hand, with their names by digest, by id. It is for
// the time before the manager is made.
func NoteLoaded(file string, digests map[string][]string) error {
	b, err := readBook(file)
	if err != nil {
		return err
	}
	for id, names := range digests {
		b.drop(id)
		b.know(id, names)
	}
	data, err := json.Marshal(b)
	if err != nil {
		return err
	}
	return writeBook(file, data)
}

// loadedAs is the image that was loaded by hand and has this digest in any repository: an archive need not know where
// its image came from, and the digest says what is in it.
func (b *book) loadedAs(digest string) string {
	for id, known := range b.Known {
		if b.loaded(id) && slices.ContainsFunc(known, func(name string) bool { return strings.HasSuffix(name, "@"+digest) }) {
			return id
		}
	}
	return ""
}
