package btrfs

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rundigitalplatform/rookery/volume/store/shelf"
	"github.com/rundigitalplatform/rookery/volume/volumetest"
)

// slow is a receiver that takes the beginning and then waits.
type slow struct{ began, wait chan struct{} }

func (w slow) Write(b []byte) (int, error) {
	if !strings.HasPrefix(string(b), "rookery-") {
		select {
		case w.began <- struct{}{}:
			<-w.wait
		default:
		}
	}
	return len(b), nil
}

func TestSendThatTakesLong(t *testing.T) {
	s := open(t, small(t))
	path := made(t, s, "a", 0)
	if err := file(filepath.Join(path, "large"), 2<<20); err != nil {
		t.Fatal(err)
	}
	first, err := s.Snapshot(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	w, sent := slow{make(chan struct{}), make(chan struct{})}, make(chan error, 1)
	go func() { sent <- s.Send(ctx, "a", first.ID, "", w) }()
	<-w.began
	if err := s.Forget(ctx, "a", first.ID); err == nil || !strings.Contains(err.Error(), "being sent") {
		t.Errorf("forget it meanwhile: %v", err)
	}
	if err := file(filepath.Join(path, "more"), 100); err != nil {
		t.Error(err)
	}
	if second, err := s.Snapshot(ctx, "a"); err != nil || second == first {
		t.Errorf("another snapshot meanwhile: %v, %v", second, err)
	}
	cancel()
	close(w.wait)
	if err := <-sent; !errors.Is(err, context.Canceled) {
		t.Errorf("sent with %v", err)
	}
	if err := s.Forget(t.Context(), "a", first.ID); err != nil {
		t.Errorf("forget it afterwards: %v", err)
	}
}

// What the receiver's connection does wrong is the error, not that the kernel could not write.
func TestSendToNobody(t *testing.T) {
	s := open(t, small(t))
	path := made(t, s, "a", 0)
	if err := file(filepath.Join(path, "large"), 2<<20); err != nil {
		t.Fatal(err)
	}
	first, err := s.Snapshot(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	r, w := io.Pipe()
	gone := errors.New("the line is down")
	go func() {
		_, _ = io.CopyN(io.Discard, r, 1<<20)
		_ = r.CloseWithError(gone)
	}()
	if err := s.Send(t.Context(), "a", first.ID, "", w); !errors.Is(err, gone) {
		t.Errorf("sent with %v", err)
	}
}

// stop is a reader that ends nothing: after what it has, it waits.
type stop struct {
	io.Reader
	reached chan struct{}
	goOn    chan struct{}
}

func (s stop) Read(b []byte) (int, error) {
	n, err := s.Reader.Read(b)
	if err == io.EOF {
		close(s.reached)
		<-s.goOn
	}
	return n, err
}

// What a receiver has when its power fails is a part that can be continued.
func TestPartAfterPowerLoss(t *testing.T) {
	cfg := small(t)
	s, ctx := open(t, cfg), t.Context()
	s.keepEvery = 0
	path := made(t, s, "a", 0)
	if err := file(filepath.Join(path, "large"), shelf.PartMin+shelf.PartMin/8); err != nil {
		t.Fatal(err)
	}
	first, err := s.Snapshot(ctx, "a")
	if err != nil {
		t.Fatal(err)
	}
	var all, rest bytes.Buffer
	if err := s.Send(ctx, "a", first.ID, "", &all); err != nil {
		t.Fatal(err)
	}
	r, received := stop{bytes.NewReader(all.Bytes()[:all.Len()-100_000]), make(chan struct{}), make(chan struct{})}, make(chan error, 1)
	go func() {
		_, err := s.Receive(ctx, "b", r)
		received <- err
	}()
	<-r.reached
	image := filepath.Join(cfg.Dir, "pool.img")
	disk, err := os.ReadFile(image)
	if err != nil {
		t.Fatal(err)
	}
	close(r.goOn)
	if err := <-received; !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Fatal(err)
	}
	if err := errors.Join(s.Close(), unmount(s.top), os.WriteFile(image, disk, 0o600)); err != nil {
		t.Fatal(err)
	}
	s = open(t, cfg)
	part, err := s.Part("b")
	if err != nil || part == nil || part.Bytes < shelf.PartMin {
		t.Fatalf("there is %+v, %v", part, err)
	}
	if err := s.SendRest(ctx, "a", *part, &rest, func(int) {}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Receive(ctx, "b", &rest); err != nil {
		t.Fatal(err)
	}
	if err := s.Restore(ctx, "b", first.ID); err != nil {
		t.Fatal(err)
	}
	there, err := s.Path("b")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := volumetest.Describe(t, there), volumetest.Describe(t, path); got != want {
		t.Errorf("the copy has\n%s\nwant\n%s", got, want)
	}
}
