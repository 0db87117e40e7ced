package images

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/runtime"
)

// shelf is an engine that finds its images by name and by ID, but not by a digest: as Podman once a tag has moved.
type shelf struct {
	Engine
	images []runtime.Image
}

func (s *shelf) Image(_ context.Context, ref string) (runtime.Image, error) {
	for _, image := range s.images {
		if image.ID == ref || slices.Contains(image.Names, ref) {
			return image, nil
		}
	}
	return runtime.Image{}, runtime.ErrNotFound
}

func (s *shelf) Images(context.Context) ([]runtime.Image, error) { return slices.Clone(s.images), nil }

func (s *shelf) Index(_ context.Context, id string) (runtime.ImageIndex, error) {
	if id != "sha256:public" {
		return runtime.ImageIndex{}, runtime.ErrNotFound
	}
	return runtime.ImageIndex{Digest: "sha256:index", Architectures: []string{"amd64", "arm64"}}, nil
}

func shelfManager(t *testing.T, file string, engine *shelf) *Manager {
	m, err := New(Config{Engine: engine, File: file, Named: func() []string { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestPinnedImageIsFoundAfterItsTagHasMoved(t *testing.T) {
	for id, c := range map[string]struct{ name, pulledAs, want string }{
		"loaded":  {"localhost/app:1", "", "sha256:loaded [amd64] false"},
		"public":  {"docker.io/library/web:1", "web:1", "sha256:index [amd64 arm64] false"},
		"private": {"reg.test/app:1", "reg.test/app:1", "sha256:manifest [amd64] true"},
	} {
		image := runtime.Image{
			ID: "sha256:" + id, Names: []string{c.name}, Digests: []string{repository(c.name) + "@sha256:manifest"},
			Architecture: "amd64",
		}
		file, engine := t.TempDir()+"/images.json", &shelf{images: []runtime.Image{image}}
		m := shelfManager(t, file, engine)
		if id == "private" {
			m.book.pulled(c.pulledAs, image, &login("jane", "1")[0], time.Now())
		} else if c.pulledAs != "" {
			m.book.pulled(c.pulledAs, image, nil, time.Now())
		}
		pinned, err := m.Pin(t.Context(), c.name)
		if have := fmt.Sprintf("%s %v %v", pinned.Digest, pinned.Architectures, pinned.Private); err != nil || have != c.want {
			t.Errorf("%s: %s, %v", id, have, err)
		}
		engine.images[0].Names, engine.images[0].Digests = nil, nil
		m, ref := shelfManager(t, file, engine), c.name+"@"+pinned.Digest
		found, err := m.Lookup(t.Context(), ref)
		if err != nil || m.Named(ref, found) != image.ID || m.Allowed(ref, image.ID, nil) == pinned.Private {
			t.Errorf("%s: after a restart it is %+v, for all: %v; %v", id, found, m.Allowed(ref, image.ID, nil), err)
		}
	}
}

// A peer that was away has not been told of a pin.
func TestIDIsADigestOfAllButPrivateImages(t *testing.T) {
	engine := &shelf{images: []runtime.Image{{ID: "sha256:loaded"}, {ID: "sha256:private"}}}
	m := shelfManager(t, t.TempDir()+"/images.json", engine)
	m.book.pulled("reg.test/app:1", engine.images[1], &login("jane", "1")[0], time.Now())
	if image, err := m.Lookup(t.Context(), "localhost/app:1@sha256:loaded"); image.ID != "sha256:loaded" {
		t.Errorf("a loaded image: %+v, %v", image, err)
	}
	if image, err := m.Lookup(t.Context(), "localhost/app:1@sha256:private"); !errors.Is(err, runtime.ErrNotFound) {
		t.Errorf("a private image: %+v, %v", image, err)
	}
}

func TestOldBuildsAreThoseThatNothingNeeds(t *testing.T) {
	var all []runtime.Image
	for i := range 9 {
		all = append(all, runtime.Image{
			ID: fmt.Sprint("sha256:", i), Created: time.Unix(int64(i), 0), Labels: map[string]string{LabelBuild: "app/web"},
		})
	}
	all[0].Labels, all[1].Labels = nil, map[string]string{LabelBuild: "app/other"}
	all[2].Names, all[3].Containers = []string{"localhost/kept:1"}, 1
	old := Policy{}.oldBuilds(all, []string{"localhost/app-web:latest@sha256:4"})
	if len(old) != 1 || old[0].ID != "sha256:5" {
		t.Errorf("old are %+v", old)
	}
}
