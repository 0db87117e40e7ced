package siteconfig

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"

	"k8s.io/apiserver/pkg/storage/value/encrypt/identity"
	"k8s.io/apiserver/pkg/storage/value/encrypt/secretbox"

	"github.com/rundigitalplatform/rookery/raftstore"
)

func newStore() Store {
	return Store{Store: raftstore.NewMemory(), Keys: secretbox.NewSecretboxTransformer([32]byte{1})}
}

// parse reads KEY=VALUE words. A value that begins with ! is secret, and one with ~ replaces a default.
func parse(text string) Values {
	all := Values{}
	for word := range strings.FieldsSeq(text) {
		key, text, _ := strings.Cut(word, "=")
		all[key] = Value{Text: strings.TrimLeft(text, "!~"), Secret: text[0] == '!', HasDefault: text[0] == '~'}
	}
	return all
}

func write(t *testing.T, s Store, name, values string) {
	t.Helper()
	was, err := s.Read(name)
	if err == nil {
		err = s.Write(t.Context(), name, was, Record{Serial: was.Serial + 1, Values: parse(values)})
	}
	if err != nil {
		t.Fatal(err)
	}
}

func saved(t *testing.T, s Store, prefixes ...string) Saved {
	t.Helper()
	all := Saved{}
	for _, prefix := range prefixes {
		list, err := s.List(prefix, "", 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, kv := range list.KVs {
			all[kv.Key] = kv
		}
	}
	return all
}

func TestSecretsAreNowhereInClearText(t *testing.T) {
	s, dir := newStore(), t.TempDir()
	write(t, s, Site, "lan-zone=home.arpa oidc-client-secret-file=!hunter2")
	for key, kv := range saved(t, s, "/") {
		if bytes.Contains(kv.Value, []byte("hunter2")) || !Owns(key) {
			t.Errorf("%s is %s", key, kv.Value)
		}
	}
	encoded, err := s.ForJoin()
	if err = errors.Join(err, Joined(dir, encoded)); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(CopyPath(dir)); err != nil || bytes.Contains(text, []byte("hunter2")) {
		t.Errorf("the copy is %s, %v", text, err)
	}
	kept, err := ReadCopy(dir)
	site, unopened := kept.Site.Open(s.Decrypt)
	if errors.Join(err, unopened) != nil || site.Values["oidc-client-secret-file"].Text != "hunter2" {
		t.Errorf("the copy has %#v, %v, %v", site, err, unopened)
	}
	write(t, s, Site, "lan-zone=home.arpa")
	if left := saved(t, s, SecretsPrefix); len(left) > 0 {
		t.Errorf("a secret that was unset is still stored: %v", left)
	}
	if err := s.Write(t.Context(), Site, Sealed{}, Record{}); !errors.Is(err, ErrChanged) {
		t.Errorf("a write over a newer record: %v", err)
	}
	s.Keys = identity.NewEncryptCheckTransformer()
	if err := s.Write(t.Context(), OfPeer("h1"), Sealed{}, Record{Values: parse("a=!b")}); !errors.Is(err, ErrUnencrypted) {
		t.Errorf("a secret without a key: %v", err)
	}
}

func TestMerged(t *testing.T) {
	for _, tt := range []struct {
		name, site string
		peers      []string
		want       string
	}{
		{"nothing", "", []string{"", ""}, ""},
		{"stored and own", "a=1", []string{"b=!2", "b=!2"}, "a=1 b=!2"},
		{"turned on by one", "", []string{"", "lan-zone=x lan-rate=~5", ""}, "lan-zone=x lan-rate=5"},
		{"a default that one replaces", "", []string{"ingress-http=~8080", "", ""}, ""},
		{"a default that most replace", "", []string{"ingress-http=~8080", "", "ingress-http=~8080"}, "ingress-http=8080"},
		{"most peers", "", []string{"a=1", "a=2", "a=2"}, "a=2"},
		{"the site in a tie", "a=1", []string{"a=2", ""}, "a=1"},
		{"overridden everywhere", "a=!1", []string{"a=!2", "a=!2"}, "a=!2"},
		{"a family is of one peer", "", []string{"oidc-a=1 oidc-b=1", "oidc-a=2 oidc-c=2"}, "oidc-a=1 oidc-b=1"},
		{"a family that is partly stored", "oidc-a=!1", []string{"oidc-b=2"}, "oidc-a=!1 oidc-b=2"},
	} {
		s := newStore()
		write(t, s, Site, tt.site)
		for i, own := range tt.peers {
			write(t, s, OfPeer(string(rune('a'+i))), own)
		}
		merged, err := saved(t, s, "/").Merged()
		got, unopened := merged.Open(s.Decrypt)
		if errors.Join(err, unopened) != nil || !got.Values.Equal(parse(tt.want)) || (got.Serial == 0) != (tt.want == "") {
			t.Errorf("%s: %#v, %v, %v; want %s", tt.name, got, err, unopened, tt.want)
		}
	}
}

func TestMergedWithoutKeys(t *testing.T) {
	s := newStore()
	write(t, s, OfPeer("h1"), "lan-zone=x backup-to=/mnt backup-key-file=!secret")
	merged, err := saved(t, s, Prefix).Merged()
	if err != nil || len(merged.Values) != 3 || strings.Join(merged.Lacking(), " ") != "backup-key-file" {
		t.Errorf("%#v, %v", merged, err)
	}
}

func TestTrial(t *testing.T) {
	at := func(serial int64) Sealed { return Sealed{Record: Record{Serial: serial}} }
	c := Copy{}.With(at(1)).Ready()
	if c.Before != nil || c.With(at(1)).Before != nil {
		t.Fatalf("settings that have run are on trial: %+v", c)
	}
	c = c.With(at(2)).With(at(3))
	if c.Starts = maxStarts; !c.GivenUp() || c.Before.Serial != 1 {
		t.Fatalf("after all tries: %+v", c)
	}
	if c = c.Ready(); c.GivenUp() || c.Before == nil {
		t.Errorf("the next start does not try again: %+v", c)
	}
}
