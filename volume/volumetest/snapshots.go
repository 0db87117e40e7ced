package volumetest

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/internal/testing/privileged"
	"github.com/rundigitalplatform/rookery/volume"
)

// RunSnapshots tests the snapshots of the stores that open returns; called again it opens the same one, as after a restart.
func RunSnapshots(t *testing.T, open func(t *testing.T) volume.Snapshotter) {
	privileged.Require(t) // for device files, and those of other users
	s := open(t)
	t.Run("taken", func(t2 *testing.T) { taken(t2, s, func() volume.Snapshotter { return open(t) }) })
	t.Run("sent", func(t *testing.T) { sent(t, s) })
	t.Run("cloned", func(t *testing.T) { cloned(t, s) })
	t.Run("cut off", func(t *testing.T) { cutOff(t, s) })
	t.Run("continued", func(t2 *testing.T) { continued(t2, s, func() volume.Snapshotter { return open(t) }) })
	t.Run("random changes", func(t *testing.T) { randomChanges(t, s) })
	t.Run("measured", func(t *testing.T) { measured(t, s) })
	t.Run("grown", func(t *testing.T) { grown(t, s) })
	t.Run("odd trees", func(t *testing.T) { RunOddTrees(t, s, s) })
	t.Run("names", func(t *testing.T) { names(t, s) })
	if left, err := s.List(); err != nil || len(left) != 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

func taken(t *testing.T, s volume.Snapshotter, reopen func() volume.Snapshotter) {
	ctx, path := t.Context(), create(t, s, "a")
	first := snapshot(t, s, "a")
	write(t, path, "file", "one")
	second := snapshot(t, s, "a")
	if again := snapshot(t, s, "a"); again != second {
		t.Errorf("nothing has changed, and there is a new snapshot: %v after %v", again, second)
	}
	write(t, path, "file", "two")
	s = reopen()
	third := snapshot(t, s, "a")
	if !second.Taken.After(first.Taken) || !third.Taken.After(second.Taken) {
		t.Errorf("the times are %v, %v, %v", first.Taken, second.Taken, third.Taken)
	}
	has(t, s, "a", first, second, third)

	restore(t, s, "a", second)
	if got := Describe(t, path); !strings.Contains(got, `"one"`) {
		t.Errorf("restored from the second there is\n%s", got)
	}
	write(t, path, "file", "three")
	restore(t, s, "a", second)
	if got := Describe(t, path); !strings.Contains(got, `"one"`) {
		t.Errorf("a snapshot changes with the files that were restored from it:\n%s", got)
	}
	restore(t, s, "a", third)
	if again := snapshot(t, s, "a"); again != third {
		t.Errorf("nothing has changed since it was restored, and there is a new snapshot: %v after %v", again, third)
	}

	for range 2 {
		if err := s.Forget(ctx, "a", second.ID); err != nil {
			t.Error(err)
		}
	}
	has(t, s, "a", first, third)
	if err := s.Restore(ctx, "a", second.ID); !errors.Is(err, volume.ErrNoSnapshot) {
		t.Errorf("restore from a snapshot that is no more: %v", err)
	}
	for range 2 {
		if err := s.Retire(ctx, "a"); err != nil {
			t.Error(err)
		}
	}
	has(t, s, "a", first, third)
	if _, err := s.Path("a"); !errors.Is(err, volume.ErrMissing) {
		t.Errorf("a volume that lives elsewhere: %v", err)
	}
	if _, err := s.Snapshot(ctx, "a"); !errors.Is(err, volume.ErrMissing) {
		t.Errorf("a snapshot of no files: %v", err)
	}
	remove(t, s, "a")
	has(t, s, "a")
}

func sent(t *testing.T, s volume.Snapshotter) {
	ctx, path := t.Context(), create(t, s, "a")
	fill(t, path)
	first := snapshot(t, s, "a")
	all := send(t, s, "a", first, volume.Snapshot{})
	more := bytes.NewReader(append(slices.Clone(all), "next"...))
	if got, err := s.Receive(ctx, "b", more); err != nil || got != first {
		t.Fatalf("received %v, %v; want %v", got, err, first)
	}
	if rest, _ := io.ReadAll(more); string(rest) != "next" {
		t.Errorf("what comes after a snapshot is read, too: %q is left", rest)
	}
	if _, err := s.Path("b"); !errors.Is(err, volume.ErrMissing) {
		t.Errorf("a volume that has only copies here: %v", err)
	}
	if names, err := s.List(); err != nil || !slices.Equal(names, []string{"a", "b"}) {
		t.Errorf("there is %v, %v", names, err)
	}
	restore(t, s, "b", first)
	same(t, s, "a", "b")

	change(t, path)
	second := snapshot(t, s, "a")
	difference := send(t, s, "a", second, first)
	if len(difference) > len(all)/4 {
		t.Errorf("the difference has %d bytes, and all has %d", len(difference), len(all))
	}
	if _, err := s.Receive(ctx, "c", bytes.NewReader(difference)); !errors.Is(err, volume.ErrNoSnapshot) {
		t.Errorf("a difference from what is not there: %v", err)
	}
	for range 2 { // it may be there already
		if got, err := s.Receive(ctx, "b", bytes.NewReader(difference)); err != nil || got != second {
			t.Fatalf("received %v, %v; want %v", got, err, second)
		}
	}
	has(t, s, "b", first, second)
	restore(t, s, "b", second)
	same(t, s, "a", "b")

	// The volume lives on the other machine now, and its copies come back.
	there, err := s.Path("b")
	if err != nil {
		t.Fatal(err)
	}
	write(t, there, "file", "written there")
	third := snapshot(t, s, "b")
	if _, err := s.Receive(ctx, "a", bytes.NewReader(send(t, s, "b", third, second))); err != nil {
		t.Fatal(err)
	}
	has(t, s, "a", first, second, third)
	restore(t, s, "a", third)
	same(t, s, "a", "b")
	remove(t, s, "a")
	remove(t, s, "b")
}

func cloned(t *testing.T, s volume.Snapshotter) {
	ctx, path := t.Context(), create(t, s, "a")
	fill(t, path)
	first := snapshot(t, s, "a")
	for range 2 {
		if err := s.Clone(ctx, "b", "a", first.ID); err != nil {
			t.Fatal(err)
		}
	}
	has(t, s, "b", first)
	if _, err := s.Path("b"); !errors.Is(err, volume.ErrMissing) {
		t.Errorf("a snapshot alone is no files: %v", err)
	}
	restore(t, s, "b", first)
	same(t, s, "a", "b")

	// From here on they are two, also where the copies are.
	before := Describe(t, path)
	there, err := s.Path("b")
	if err != nil {
		t.Fatal(err)
	}
	change(t, there)
	if got := Describe(t, path); got != before {
		t.Errorf("a volume changes with its clone:\n%s", got)
	}
	second := snapshot(t, s, "b")
	if err := s.Clone(ctx, "c", "a", first.ID); err != nil {
		t.Fatal(err)
	}
	remove(t, s, "a")
	if _, err := s.Receive(ctx, "c", bytes.NewReader(send(t, s, "b", second, first))); err != nil {
		t.Fatalf("the difference from a clone, to another clone: %v", err)
	}
	restore(t, s, "c", second)
	same(t, s, "b", "c")
	if err := s.Clone(ctx, "d", "a", first.ID); !errors.Is(err, volume.ErrNoSnapshot) {
		t.Errorf("a clone of what is no more: %v", err)
	}
	remove(t, s, "b")
	remove(t, s, "c")
}

func cutOff(t *testing.T, s volume.Snapshotter) {
	ctx, path := t.Context(), create(t, s, "a")
	fill(t, path)
	stream := send(t, s, "a", snapshot(t, s, "a"), volume.Snapshot{})
	for _, n := range []int{0, 10, 60, 100, len(stream) / 2, len(stream) - 1} {
		if got, err := s.Receive(ctx, "b", bytes.NewReader(stream[:n])); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("%d of %d bytes: %v, %v", n, len(stream), got, err)
		}
	}
	for _, n := range []int{0, 30, 80, len(stream) / 2, len(stream) - 1} {
		damaged := slices.Clone(stream)
		damaged[n] ^= 0xff
		if got, err := s.Receive(ctx, "b", bytes.NewReader(damaged)); err == nil {
			t.Errorf("byte %d of %d is damaged: %v", n, len(stream), got)
		}
	}
	if names, err := s.List(); err != nil || !slices.Equal(names, []string{"a"}) {
		t.Errorf("there is %v, %v", names, err)
	}
	remove(t, s, "a")
}

// continued receives a large snapshot in two parts, with a restart between them.
func continued(t *testing.T, s volume.Snapshotter, reopen func() volume.Snapshotter) {
	ctx, path := t.Context(), create(t, s, "a")
	fill(t, path)
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		large := make([]byte, 2<<20)
		_, _ = rand.NewChaCha8([32]byte{name[0]}).Read(large)
		write(t, path, "large-"+name, string(large))
	}
	first := snapshot(t, s, "a")
	all := send(t, s, "a", first, volume.Snapshot{})
	cut := func() volume.Part {
		t.Helper()
		if got, err := s.Receive(ctx, "b", bytes.NewReader(all[:len(all)-1000])); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("received %v, %v", got, err)
		}
		s = reopen()
		part, err := s.Part("b")
		if err != nil || part == nil || part.Snapshot != first.ID || part.Base != "" || int(part.Bytes) < len(all)/2 {
			t.Fatalf("of %d bytes there is %+v, %v", len(all), part, err)
		}
		return *part
	}
	part := cut()
	has(t, s, "b")
	if names, err := s.List(); err != nil || !slices.Equal(names, []string{"a", "b"}) {
		t.Errorf("there is %v, %v: whoever removes what is left of volumes has to know", names, err)
	}
	var rest bytes.Buffer
	other := part
	other.Sum++
	if err := s.SendRest(ctx, "a", other, &rest, func(int) {}); !errors.Is(err, volume.ErrOtherPart) || rest.Len() > 0 {
		t.Errorf("after the part of another stream: %d bytes, %v", rest.Len(), err)
	}
	if err := s.SendRest(ctx, "a", part, &rest, func(int) {}); err != nil || rest.Len() > len(all)-int(part.Bytes)+1000 {
		t.Fatalf("after %d of %d bytes came %d more, %v", part.Bytes, len(all), rest.Len(), err)
	}
	again := bytes.NewReader(rest.Bytes())
	if got, err := s.Receive(ctx, "b", &rest); err != nil || got != first {
		t.Fatalf("the rest was received as %v, %v", got, err)
	}
	has(t, s, "b", first)
	restore(t, s, "b", first)
	same(t, s, "a", "b")
	remove(t, s, "b")
	if _, err := s.Receive(ctx, "b", again); !errors.Is(err, volume.ErrOtherPart) {
		t.Errorf("the rest of what is not there any more: %v", err)
	}

	// It goes with the next snapshot, or with the volume.
	cut()
	write(t, path, "large-a", "")
	if _, err := s.Receive(ctx, "b", bytes.NewReader(send(t, s, "a", snapshot(t, s, "a"), volume.Snapshot{}))); err != nil {
		t.Fatal(err)
	}
	if left, err := s.Part("b"); err != nil || left != nil {
		t.Errorf("after the next snapshot there is %+v, %v", left, err)
	}
	remove(t, s, "b")
	cut()
	if keeper, is := s.(interface{ DropParts(string) error }); is {
		err := errors.Join(keeper.DropParts("a"), keeper.DropParts("b"), keeper.DropParts("b"))
		if names, unread := s.List(); err != nil || unread != nil || !slices.Equal(names, []string{"a"}) {
			t.Errorf("without parts there is %v: %v, %v", names, err, unread)
		}
		cut()
	}
	remove(t, s, "b")
	if left, err := s.Part("b"); err != nil || left != nil {
		t.Errorf("of a volume that was removed there is %+v, %v", left, err)
	}
	remove(t, s, "a")
}

func names(t *testing.T, s volume.Snapshotter) {
	ctx := t.Context()
	create(t, s, "a")
	good := snapshot(t, s, "a")
	stream := send(t, s, "a", good, volume.Snapshot{})
	for _, bad := range []string{"", "..", "a/b", "../a", "/etc", "A b", "a\x00"} {
		if _, err := s.Snapshot(ctx, bad); err == nil || errors.Is(err, volume.ErrMissing) {
			t.Errorf("Snapshot takes the name %q: %v", bad, err)
		}
		_, err := s.Snapshots(bad)
		_, err2 := s.Receive(ctx, bad, bytes.NewReader(stream))
		if err == nil || err2 == nil || s.Retire(ctx, bad) == nil || s.Forget(ctx, bad, good.ID) == nil || s.Clone(ctx, bad, "a", good.ID) == nil || s.Clone(ctx, "b", bad, good.ID) == nil {
			t.Errorf("the name %q is accepted: %v, %v", bad, err, err2)
		}
	}
	for _, bad := range []string{"", ".", "..", "../a", "files", good.ID + "/..", "../a/" + good.ID, "../" + good.ID[3:], good.ID[:len(good.ID)-1] + "/", strings.Repeat(".", len(good.ID))} {
		err, err2 := s.Restore(ctx, "a", bad), s.Send(ctx, "a", bad, "", io.Discard)
		if err == nil || errors.Is(err, volume.ErrNoSnapshot) || err2 == nil || s.Forget(ctx, "a", bad) == nil || s.Clone(ctx, "b", "a", bad) == nil {
			t.Errorf("the snapshot %q is accepted: %v, %v", bad, err, err2)
		}
		if bad != "" && s.Send(ctx, "a", good.ID, bad, io.Discard) == nil {
			t.Errorf("the base %q is accepted", bad)
		}
		if len(bad) == len(good.ID) {
			if got, err := s.Receive(ctx, "b", bytes.NewReader(bytes.Replace(stream, []byte(good.ID), []byte(bad), 1))); err == nil {
				t.Errorf("a stream with the ID %q is accepted as %v", bad, got)
			}
		}
	}
	remove(t, s, "a")
}
