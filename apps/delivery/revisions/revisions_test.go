package revisions

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/api/delivery"
)

// tree writes files. A text that begins with "->" is a link's target.
func tree(t *testing.T, files map[string]string) string {
	root := t.TempDir()
	for name, text := range files {
		path := filepath.Join(root, name)
		err := os.MkdirAll(filepath.Dir(path), 0o755)
		if target, link := strings.CutPrefix(text, "->"); link {
			err = errors.Join(err, os.Symlink(target, path))
		} else {
			err = errors.Join(err, os.WriteFile(path, []byte(text), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return root
}

func noise(size int) string {
	data := make([]byte, size)
	rand.Read(data)
	return "x" + string(data)
}

func pack(t *testing.T, files map[string]string, recipe Recipe, names ...string) *Archive {
	t.Helper()
	a, err := Pack(tree(t, files), names, recipe)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestDigestIsOfWhatIsUsed(t *testing.T) {
	one := pack(t, map[string]string{"a/x": "1", "README": "1"}, Recipe{}, "a")
	if other := pack(t, map[string]string{"a/x": "1", "README": "2"}, Recipe{}, "a/x", "a/"); other.Digest != one.Digest {
		t.Error("a file that is not used changes the digest")
	}
	if other := pack(t, map[string]string{"a/x": "1"}, Recipe{Variables: map[string]string{"k": "v"}}, "a"); other.Digest == one.Digest {
		t.Error("a variable does not change the digest")
	}
}

func TestLinksBringTheirTargets(t *testing.T) {
	a := pack(t, map[string]string{
		"site/base": "->../shared", "shared/x": "->../real/x", "real/x": "text", "site/loop": "->.", "site/lost": "->nowhere",
	}, Recipe{Path: "site"}, "site/base/x", "site")
	root, recipe, err := a.Unpack(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(filepath.Join(root, "site/base/x")); string(text) != "text" || recipe.Path != "site" {
		t.Errorf("%q, %v, %+v", text, err, recipe)
	}
	if _, err := Pack(tree(t, map[string]string{"out": "->" + t.TempDir()}), []string{"."}, Recipe{}); err == nil {
		t.Error("a link that leads outside is packed")
	}
}

func TestTooLarge(t *testing.T) {
	if _, err := Pack(tree(t, map[string]string{"x": noise(MaxSize)}), []string{"."}, Recipe{}); !errors.Is(err, ErrTooLarge) {
		t.Error(err)
	}
}

func TestStore(t *testing.T) {
	ctx, api := t.Context(), fake.NewClientset().CoreV1()
	source := &delivery.Source{}
	source.Name, source.Spec.Bundle = "site", &delivery.Bundle{Serial: 2}
	store, neighbour := Store{api, source}, Store{api, &delivery.Source{ObjectMeta: metav1.ObjectMeta{Name: "other"}}}
	large := pack(t, map[string]string{"x": noise(3 * partSize)}, Recipe{}, ".")
	small := func(serial int64) *Archive { return pack(t, map[string]string{"x": ""}, Recipe{Serial: serial}, ".") }
	stays := map[*Archive]bool{large: true, small(0): false, small(1): false, small(2): true, small(3): true}
	for a := range stays {
		if err := errors.Join(store.Put(ctx, a), neighbour.Put(ctx, a)); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Retain(ctx, []string{large.Digest}); err != nil {
		t.Fatal(err)
	}
	for a, want := range stays {
		_, err := store.Get(ctx, a.Digest)
		if _, otherErr := neighbour.Get(ctx, a.Digest); errors.Is(err, ErrMissing) == want || otherErr != nil {
			t.Errorf("serial %d: %v, and of another source %v", a.serial, err, otherErr)
		}
	}

	unpack := func() error {
		a, err := store.Get(ctx, large.Digest)
		if err == nil {
			_, _, err = a.Unpack(t.TempDir())
		}
		return err
	}
	secret, _ := store.secrets().Get(ctx, store.name(large.Digest, 1), metav1.GetOptions{})
	secret.Data[keyPart][7]++
	store.secrets().Update(ctx, secret, metav1.UpdateOptions{})
	if unpack() == nil {
		t.Error("a changed revision unpacks")
	}
	if err := errors.Join(store.Put(ctx, large), unpack()); err != nil {
		t.Errorf("Put has not repaired it: %v", err)
	}
}
