package trust

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	v1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/rundigitalplatform/rookery/admin/bundle"
)

func newKey(t *testing.T) bundle.PublicKey {
	t.Helper()
	_, public, err := bundle.GenerateKey("")
	if err != nil {
		t.Fatal(err)
	}
	key, err := bundle.ParsePublicKey(string(public))
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func siteWith(data map[string]string) Store {
	meta := metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: keysName}
	return New(fake.NewSimpleClientset(&v1.ConfigMap{ObjectMeta: meta, Data: data}))
}

func TestAManifestRevokesAKey(t *testing.T) {
	old, next := newKey(t), newKey(t)
	for name, tt := range map[string]struct {
		data    map[string]string
		refusal string
	}{
		"overwritten":          {data: map[string]string{old.ID(): "", "next": next.String()}},
		"with a line end":      {data: map[string]string{old.ID(): "\r\n", "next": next.String() + "\r\n"}},
		"under another name":   {data: map[string]string{strings.ToLower(old.ID()): "", "old": old.String(), "next": next.String()}},
		"the last key":         {map[string]string{old.ID(): "", "old": old.String()}, "no key is left"},
		"by a word, not blank": {map[string]string{old.ID(): "revoked", "next": next.String()}, "not a public key"},
	} {
		keys, err := siteWith(tt.data).Keys(t.Context())
		refusal := Check(metav1.NamespaceSystem, keysName, tt.data)
		if tt.refusal == "" && (err != nil || refusal != nil || !slices.EqualFunc(keys, []bundle.PublicKey{next}, bundle.PublicKey.Equal)) {
			t.Errorf("%s: the keys are %v (%v), and admission says %v", name, keys, err, refusal)
		}
		if tt.refusal != "" && (err == nil || !strings.Contains(fmt.Sprint(refusal), tt.refusal)) {
			t.Errorf("%s: the keys are %v (%v), and admission says %v", name, keys, err, refusal)
		}
	}
	if Check(metav1.NamespaceSystem, keysName, nil) == nil || Check("shop", keysName, nil) != nil {
		t.Error("exactly the site's own ConfigMap must be refused when it is emptied")
	}
}

func TestCommandsWorkBesideARevokedKey(t *testing.T) {
	old, other := newKey(t), newKey(t)
	site := siteWith(map[string]string{old.ID(): "", other.ID(): ""})
	for i, trusted := range []bool{true, false, true} {
		if err := site.Set(t.Context(), old, trusted); err != nil {
			t.Fatal(err)
		}
		if keys, err := site.Keys(t.Context()); err != nil || slices.ContainsFunc(keys, old.Equal) != trusted {
			t.Errorf("step %d: the keys are %v (%v)", i, keys, err)
		}
	}
}

func TestAManifestDoesNotBringBackADistrustedKey(t *testing.T) {
	stolen, other := newKey(t), newKey(t)
	site := siteWith(map[string]string{"fleet": stolen.String(), "other": other.String()})
	if err := site.Set(t.Context(), stolen, false); err != nil {
		t.Fatal(err)
	}
	if err := site.change(t.Context(), keysName, func(data map[string]string) error {
		data["fleet"], data[stolen.ID()] = stolen.String(), stolen.String()
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if keys, err := site.Keys(t.Context()); err != nil || !slices.EqualFunc(keys, []bundle.PublicKey{other}, bundle.PublicKey.Equal) {
		t.Errorf("the keys are %v (%v)", keys, err)
	}
}
