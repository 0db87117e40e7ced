package store

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rundigitalplatform/rookery/runtime"
)

// ReadIndex returns the index through which an image was last pulled, which Podman keeps beside the image's own
// manifest. [runtime.ErrNotFound] if it was not pulled through one.
func ReadIndex(dir, id string) (runtime.ImageIndex, error) {
	id = strings.TrimPrefix(id, "sha256:")
	list := filepath.Join(dir, driver(dir)+"-images", "images.json")
	images, _, err := readList[image](list, "Podman's list of images", "images.lock")
	if err != nil {
		return runtime.ImageIndex{}, err
	}
	var keys []string
	if i := slices.IndexFunc(images, func(img image) bool { return img.ID == id }); i >= 0 {
		keys = images[i].Keys
	}
	for _, key := range slices.Backward(keys) {
		digest, isManifest := strings.CutPrefix(key, "manifest-")
		if !isManifest {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, driver(dir)+"-images", id, fileOf(key)))
		if err != nil {
			return runtime.ImageIndex{}, fmt.Errorf("read a manifest of image %s: %w", id, err)
		}
		if architectures := architecturesOf(text); len(architectures) > 0 {
			return runtime.ImageIndex{Digest: digest, Architectures: architectures}, nil
		}
	}
	return runtime.ImageIndex{}, fmt.Errorf("read the index of image %s: %w", id, runtime.ErrNotFound)
}

// architecturesOf are those of an index's images for Linux, sorted; none of any other text.
func architecturesOf(index []byte) (all []string) {
	var parsed struct {
		Manifests []struct {
			Platform struct{ OS, Architecture string }
		}
	}
	if json.Unmarshal(index, &parsed) != nil {
		return nil
	}
	for _, m := range parsed.Manifests {
		if m.Platform.OS == "linux" {
			all = append(all, m.Platform.Architecture)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
