package journal

import (
	"bytes"
	"os"
	"syscall"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"
)

func TestNothingIsConfirmedThatThePoolCannotReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const spare = 20 << 20 // and as much again, which a long journal has to leave
		s := openWith(t.TempDir(), 1<<40, leastRoom+2*spare)
		s.trim(headsOf("a1"), keepAll)
		p := send(s, []string{"a"}, "a1 a:file")
		defer p.Close()
		write := (&Change{Op: Write, Volume: "a", Path: "file", Data: make([]byte, 256<<10)}).Append(nil)
		for barrier := uint64(1); barrier < 200; barrier++ {
			if _, err := p.Write(Frame(append(write[:len(write):len(write)], Numbered(KindBarrier, barrier)...))); err != nil {
				break
			}
			synctest.Wait()
		}
		synctest.Wait() // the session closes its connection before it leaves the store
		if confirmed := p.confirmed * 256 << 10; confirmed < spare-checkEvery || confirmed > spare+checkEvery {
			t.Errorf("%d MiB are confirmed", confirmed>>20)
		}
		if s.Admits(s.dir, []string{"a"}) == nil {
			t.Error("the next session is admitted")
		}
		if err := s.Admits(s.dir, []string{"b"}); err != nil {
			t.Errorf("another volume's session is refused too: %v", err)
		}
		if s.trim(headsOf("a2"), keepAll); s.Admits(s.dir, []string{"a"}) != nil {
			t.Error("after the next snapshot no session is admitted")
		}
	})
}

func TestAReplayReservesNoSpace(t *testing.T) {
	dir := t.TempDir()
	must(0, os.WriteFile(dir+"/file", []byte("abcdef"), 0o600))
	tree := must(OpenTree(dir))
	defer tree.Close()
	attr := Attr{Mode: unix.S_IFREG | 0o600, UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}
	for _, c := range []Change{
		{Length: 64 << 20},
		{Length: 3},
		{Length: 128 << 20, Flags: unix.FALLOC_FL_KEEP_SIZE},
		{Offset: 1, Length: 2, Flags: unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE},
		{Offset: 5, Length: 65<<20 - 5, Flags: unix.FALLOC_FL_ZERO_RANGE},
	} {
		c.Op, c.Path, c.Attr = Allocate, "file", attr
		must(0, tree.Redo(&c))
	}
	data, blocks := must(os.ReadFile(dir+"/file")), must(os.Stat(dir+"/file")).Sys().(*syscall.Stat_t).Blocks
	if len(data) != 65<<20 || string(bytes.TrimRight(data, "\x00")) != "a\x00\x00de" || blocks > 1000 {
		t.Errorf("%d bytes in %d blocks begin with %q", len(data), blocks, data[:8])
	}
}
