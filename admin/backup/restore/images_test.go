package restore

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	v1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/rundigitalplatform/rookery/admin/backup"
	"github.com/rundigitalplatform/rookery/admin/backup/backuptest"
)

func blobOf(text string) backup.Blob {
	return backup.Blob{Digest: fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(text))), Size: int64(len(text))}
}

// addImages gives a backup three images of one name, whose configuration is their text. unread cannot be read.
func addImages(b *backup.Backup, unread string) {
	texts := map[backup.Blob]string{blobOf("base"): "base"}
	b.Images = &backup.Images{Saved: true}
	for i, text := range []string{"amd64 old", "amd64 new", "arm64 newest"} {
		texts[blobOf(text)] = text
		b.Images.List = append(b.Images.List, backup.Image{Config: blobOf(text), Layers: []backup.Blob{blobOf("base")},
			Names: []string{"web"}, Architecture: text[:5], Created: time.Unix(int64(i), 0)})
	}
	b.Blobs = func(blob backup.Blob, _ bool) (io.ReadCloser, error) {
		if texts[blob] == unread {
			return nil, errors.New("the peer is gone")
		}
		return io.NopCloser(strings.NewReader(texts[blob])), nil
	}
}

// loadedFrom names the images of a docker archive.
func loadedFrom(archive io.Reader) (loaded []string, _ error) {
	files := map[string][]byte{}
	for t := tar.NewReader(archive); ; {
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, err
		}
		if files[h.Name], err = io.ReadAll(t); err != nil {
			return nil, err
		}
	}
	var manifest []struct {
		Config           string
		RepoTags, Layers []string
	}
	err := json.Unmarshal(files["manifest.json"], &manifest)
	for _, m := range manifest {
		loaded = append(loaded, fmt.Sprintf("%s on %s %v", files[m.Config], files[m.Layers[0]], m.RepoTags))
	}
	return loaded, err
}

func TestImagesAreLoadedWithTheVolumes(t *testing.T) {
	all := []string{blobOf("amd64 old").Digest, blobOf("amd64 new").Digest, blobOf("arm64 newest").Digest, "web"}
	for name, c := range map[string]struct {
		has          []string
		unread, want string
	}{
		"the newest that runs gets the name": {want: "amd64 new on base [web], amd64 old on base [], arm64 newest on base []"},
		"a name stays where it is":           {has: all[2:], want: "amd64 new on base [], amd64 old on base []"},
		"again":                              {has: all},
		"one is lacking":                     {unread: "amd64 old", want: "amd64 new on base [web], arm64 newest on base []"},
		"all are lacking":                    {unread: "base"},
	} {
		b := backuptest.New(t, "a")
		addImages(b, c.unread)
		var loaded []string
		filled := false
		err := Filler{From: File{Address: backuptest.Store(t, b)}, Out: io.Discard,
			Fill: func(context.Context, string, io.Reader) error { filled = true; return nil },
			Engine: &Engine{Architecture: "amd64", Has: c.has,
				Load: func(_ context.Context, _ map[string][]string, archive io.Reader) (err error) {
					loaded, err = loadedFrom(archive)
					return err
				}},
		}.Targets(t.Context(), map[string]Target{"pv-a": {Volume: "pv-a"}})
		if got := strings.Join(loaded, ", "); got != c.want || !filled || (err != nil) != (c.unread != "") {
			t.Errorf("%s: filled: %t, loaded %q: %v", name, filled, got, err)
		}
	}
}

func TestABackupSaysWhatTheSiteNeedsBesideIt(t *testing.T) {
	mounting := func(path string) []byte {
		d := &appsv1.Deployment{}
		d.APIVersion, d.Kind = "apps/v1", "Deployment"
		d.Spec.Template.Spec.Volumes = []v1.Volume{{VolumeSource: v1.VolumeSource{HostPath: &v1.HostPathVolumeSource{Path: path}}}}
		value, err := runtime.Encode(protobuf.NewSerializer(scheme.Scheme, scheme.Scheme), d)
		must(t, err)
		return backuptest.State(1, func(int) (string, []byte) { return "/registry/apps/deployments/shop/web", value })
	}
	for name, c := range map[string]struct {
		change func(*backup.Backup)
		gap    string
		runs   bool
	}{
		"whole":              {func(*backup.Backup) {}, "", true},
		"built":              {func(b *backup.Backup) { b.Images.List[0].Built = true }, "the build contexts of web", true},
		"the machine's time": {func(b *backup.Backup) { b.State = mounting("/etc/localtime") }, "", true},
		"a host path":        {func(b *backup.Backup) { b.State = mounting("/srv/films") }, "the files in /srv/films", false},
		"without volumes":    {func(b *backup.Backup) { b.Volumes = nil }, "the files of shop/a", false},
		"without images":     {func(b *backup.Backup) { b.Images.Saved = false }, "the images web", false},
		"an earlier version": {func(b *backup.Backup) { b.Images = nil }, "loaded or built", false},
		"a peer is away":     {func(b *backup.Backup) { b.Images.Unasked = []string{"h2"} }, "only h2", false},
		"an unread image":    {func(b *backup.Backup) { addImages(b, "base") }, "", false},
	} {
		b := backuptest.New(t, "a")
		addImages(b, "")
		c.change(b)
		var file bytes.Buffer
		must(t, b.Write(&file, nil))
		contents, err := Read(t.Context(), &file, Options{})
		must(t, err)
		gaps := contents.Gaps()
		if contents.Complete() != c.runs || (len(gaps) == 0) != (c.gap == "") || !strings.Contains(fmt.Sprint(gaps), c.gap) {
			t.Errorf("%s: complete: %t, gaps: %v", name, contents.Complete(), gaps)
		}
	}
}
