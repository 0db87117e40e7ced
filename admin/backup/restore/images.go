package restore

import (
	"archive/tar"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/admin/backup"
)

// Engine is the peer that gets the images of a backup.
type Engine struct {
	Architecture string // as GOARCH
	// Has are the IDs and the names of its images.
	Has []string
	// Load reads a docker archive. digests are the images' names by digest, by ID.
	Load func(ctx context.Context, digests map[string][]string, archive io.Reader) error
}

// lacking returns the images that the engine needs, each with the names that it gets. A name stays with an image that has
// it there. Otherwise it goes to one for the engine's architecture, and to the newest.
func (e Engine) lacking(all *backup.Images) (lacking []backup.Image) {
	if all == nil || !all.Saved {
		return nil
	}
	foreign := func(i backup.Image) int {
		if i.Architecture == e.Architecture {
			return 0
		}
		return 1
	}
	taken := slices.Clone(e.Has)
	for _, image := range slices.SortedStableFunc(slices.Values(all.List), func(a, b backup.Image) int {
		return cmp.Or(foreign(a)-foreign(b), b.Created.Compare(a.Created))
	}) {
		image.Names = slices.DeleteFunc(slices.Clone(image.Names), func(name string) bool { return slices.Contains(taken, name) })
		if taken = append(taken, image.Names...); len(image.Names) > 0 || !slices.Contains(e.Has, image.Config.Digest) {
			lacking = append(lacking, image)
		}
	}
	return lacking
}

// loader turns the blobs of a backup into one docker archive while they are read, and has the engine load that.
type loader struct {
	engine Engine
	out    io.Writer
	images []backup.Image
	// whole says for each blob of the images whether it is in the archive.
	whole map[string]bool

	pipe    *io.PipeWriter // nil until the first blob
	archive *tar.Writer
	failed  error // to write it
	loaded  chan error
}

func newLoader(engine Engine, all *backup.Images, out io.Writer) *loader {
	l := &loader{engine: engine, out: out, images: engine.lacking(all), whole: map[string]bool{}}
	for _, image := range l.images {
		for _, blob := range image.Blobs() {
			l.whole[blob.Digest] = false
		}
	}
	return l
}

func fileOf(blob backup.Blob) string { return strings.TrimPrefix(blob.Digest, "sha256:") }

// add is [backup.Visitor.Blob]. What goes wrong is told by [loader.finish].
func (l *loader) add(ctx context.Context, blob backup.Blob, content io.Reader) {
	if _, wanted := l.whole[blob.Digest]; !wanted || l.failed != nil {
		return
	}
	if l.pipe == nil {
		l.begin(ctx)
	}
	var unread error
	unread, l.failed = blob.CopyTo(l.archive, fileOf(blob), content)
	l.whole[blob.Digest] = unread == nil
}

func (l *loader) begin(ctx context.Context) {
	digests := map[string][]string{}
	for _, image := range l.images {
		fmt.Fprintf(l.out, "Loading the image %s\n", image)
		digests[image.Config.Digest] = image.Digests
	}
	r, w := io.Pipe()
	l.pipe, l.archive, l.loaded = w, tar.NewWriter(w), make(chan error, 1)
	go func() {
		err := l.engine.Load(ctx, digests, r)
		r.Close() // who still writes ends
		l.loaded <- err
	}()
}

// finish ends the archive with the list of the images that are whole, and waits for the engine. The error names the
// others.
func (l *loader) finish() (broken error) {
	type entry struct {
		Config           string
		RepoTags, Layers []string
	}
	var manifest []entry
	for _, image := range l.images {
		if slices.ContainsFunc(image.Blobs(), func(blob backup.Blob) bool { return !l.whole[blob.Digest] }) {
			broken = errors.Join(broken, fmt.Errorf("the image %s cannot be read from this backup: load or build it again", image))
			continue
		}
		e := entry{Config: fileOf(image.Config), RepoTags: image.Names, Layers: []string{}}
		for _, layer := range image.Layers {
			e.Layers = append(e.Layers, fileOf(layer))
		}
		manifest = append(manifest, e)
	}
	if l.pipe == nil {
		return broken
	}
	if len(manifest) == 0 && l.failed == nil {
		l.pipe.CloseWithError(errors.New("no image is whole"))
		<-l.loaded // which fails for that reason
		return broken
	}
	text, err := json.Marshal(manifest)
	if err = cmp.Or(l.failed, err); err == nil {
		err = l.archive.WriteHeader(&tar.Header{Name: "manifest.json", Mode: 0o600, Size: int64(len(text))})
	}
	if err == nil {
		_, err = l.archive.Write(text)
	}
	l.pipe.CloseWithError(cmp.Or(err, l.archive.Close()))
	if err := cmp.Or(<-l.loaded, err); err != nil {
		return fmt.Errorf("load the images: %w", err)
	}
	return broken
}
