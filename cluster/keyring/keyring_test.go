package keyring

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"k8s.io/apiserver/pkg/storage/value"

	"github.com/rundigitalplatform/rookery/raftstore"
)

const secret = "k8s\x00the password"

// site is a leader and another peer, over one store.
type site struct {
	t     *testing.T
	store *raftstore.Memory
	lead  *Leader
	other *Ring
	peers []Peer
	away  error // why the other peer takes no keys
}

func newSite(t *testing.T) *site {
	s := &site{t: t, store: raftstore.NewMemory(), peers: []Peer{{Name: "b", Alive: true}}}
	s.other = s.ring("b")
	own := s.ring("a")
	s.lead = &Leader{
		Ring: own, Peers: func() ([]Peer, error) { return s.peers, nil }, Log: slog.New(slog.DiscardHandler),
		Give: func(context.Context, string) error {
			if s.away != nil {
				return s.away
			}
			return s.other.Add(own.Keys())
		},
	}
	return s
}

func (s *site) ring(name string) *Ring {
	r, err := Open(File{Path: filepath.Join(s.t.TempDir(), name)}, s.store)
	if err != nil {
		s.t.Fatal(err)
	}
	return r
}

// write stores a Secret as a peer does.
func (s *site) write(r *Ring, key string) {
	s.t.Helper()
	data, err := r.TransformToStorage(s.t.Context(), []byte(secret), value.DefaultContext(key))
	if err == nil {
		_, err = s.store.Txn(s.t.Context(), raftstore.Txn{{Key: SecretsPrefix + key, If: raftstore.Any, Kind: raftstore.Put, Value: data}})
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// step is one of the leader's, after which all Secrets are encrypted, and both peers read them.
func (s *site) step() Record {
	s.t.Helper()
	if err := s.lead.step(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	list, err := s.store.List(SecretsPrefix, "", 0, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	rec := s.lead.Ring.record()
	for _, kv := range list.KVs {
		if bytes.Contains(kv.Value, []byte("password")) || keyOf(kv.Value) != rec.Key {
			s.t.Errorf("%s is stored as %q, with the key %q", kv.Key, kv.Value, rec.Key)
		}
		for _, r := range []*Ring{s.lead.Ring, s.other} {
			if data, stale, err := r.TransformFromStorage(s.t.Context(), kv.Value, value.DefaultContext(kv.Key)); err != nil || stale || string(data) != secret {
				s.t.Errorf("%s reads %s as %q, stale: %v, %v", r.Path(), kv.Key, data, stale, err)
			}
		}
	}
	return rec
}

func TestFromClearTextToTheThirdKey(t *testing.T) {
	s := newSite(t)
	s.write(s.other, "ns/old")
	first := s.step()
	cleaned, _ := s.store.Get(raftstore.CleanKey)
	if first.Key == "" || cleaned == nil || string(cleaned.Value) != "1" {
		t.Errorf("after the first key: %+v, the mark for cleaning is %v", first, cleaned)
	}
	s.write(s.other, "ns/new")
	if again := s.step(); again.Key != first.Key {
		t.Errorf("something was done without need: %+v", again)
	}

	if err := s.other.Rotate(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.away = errors.New("the disk is full")
	if err := s.lead.step(t.Context()); !errors.Is(err, s.away) {
		t.Errorf("a peer takes no keys: %v", err)
	}
	if p, err := s.other.Progress(); err != nil || !p.Waits || p.Key != first.Key {
		t.Errorf("progress: %+v, %v", p, err)
	}
	s.away = nil
	second := s.step()
	if second.Key == first.Key || !slices.Equal(second.Retired, []string{first.Key}) {
		t.Errorf("after the second key: %+v, before: %+v", second, first)
	}
	if n := len(s.other.Keys()); n != 2 {
		t.Errorf("the peers have %d keys; a try that failed must not leave one", n)
	}
	if p, err := s.other.Progress(); err != nil || p.Waits || p.Left != 0 {
		t.Errorf("progress: %+v, %v", p, err)
	}

	// A peer that was away gets the key before it drops the old one, which does not come back.
	s.peers[0].Alive = false
	if err := s.other.Rotate(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := s.lead.step(t.Context()); err != nil {
		t.Fatal(err)
	}
	if s.other.Missing() == "" {
		t.Error("the peer was away and has the key")
	}
	if _, err := s.other.TransformToStorage(t.Context(), []byte(secret), value.DefaultContext("x")); err == nil {
		t.Error("a peer without the key stores a Secret")
	}
	old := s.other.Keys()
	f := Follower{Ring: s.other, Fetch: func(context.Context) error { return s.other.Add(s.lead.Ring.Keys()) }}
	var since time.Time
	if next, err := f.step(t.Context(), &since); err != nil || next < linger/2 || len(s.other.Keys()) != 3 {
		t.Errorf("first step: %v, %v, %d keys", next, err, len(s.other.Keys()))
	}
	since = since.Add(-linger)
	if _, err := f.step(t.Context(), &since); err != nil || len(s.other.Keys()) != 1 || s.other.Missing() != "" {
		t.Errorf("second step: %v, %d keys", err, len(s.other.Keys()))
	}
	if err := s.other.Add(old); err != nil || len(s.other.Keys()) != 1 {
		t.Errorf("retired keys came back: %d keys, %v", len(s.other.Keys()), err)
	}
	s.step()
	if again, _ := s.store.Get(raftstore.CleanKey); again != cleaned {
		t.Error("disks are cleaned without need")
	}
}

func TestRestored(t *testing.T) {
	s := newSite(t)
	s.write(s.other, "ns/x")
	s.step()
	used, err := s.other.Used()
	if err != nil || len(used) != 1 {
		t.Fatal(used, err)
	}
	keys := s.other.Keys()
	if l := Lacking(used, keys); len(l) != 0 {
		t.Errorf("lacking %v", l)
	}
	if l := Lacking(used, nil); !slices.Equal(l, used) {
		t.Errorf("without keys, lacking %v", l)
	}
	for _, key := range []string{RecordKey, SecretsPrefix + "ns/x"} {
		kv, _ := s.store.Get(key)
		if Restored(kv, keys) != kv || Restored(kv, nil) != nil {
			t.Errorf("%s is not restored as it should be", key)
		}
	}
	other := &raftstore.KV{Key: "/registry/pods/ns/x", Value: []byte("k8s")}
	clear := &raftstore.KV{Key: SecretsPrefix + "ns/y", Value: []byte("k8s")}
	if Restored(other, nil) != other || Restored(clear, nil) != clear {
		t.Error("what is in clear text was left out")
	}
}

func TestPrivateValuesAreRotatedWithSecrets(t *testing.T) {
	s, key := newSite(t), PrivatePrefix+"a"
	if _, err := s.store.Txn(t.Context(), raftstore.Txn{{Key: key, Kind: raftstore.Put, Value: []byte(secret)}}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		rec := s.step()
		if kv, _ := s.store.Get(key); keyOf(kv.Value) != rec.Key || Restored(kv, nil) != nil {
			t.Errorf("with the key %s it is %q", rec.Key, kv.Value)
		}
		if err := s.other.Rotate(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}
