package archive

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

func TestStagedFilesAreThoseOfTheArchive(t *testing.T) {
	from, direct := t.TempDir(), t.TempDir()
	sh(t, from, "mkdir d; echo 1 >d/f; ln d/f hard; ln -s d/f soft; seq 3000 | xargs touch; chmod 2750 .; touch -d @5 d .")
	var packed bytes.Buffer
	must(t, Write(t.Context(), &packed, from))
	must(t, Read(t.Context(), bytes.NewReader(packed.Bytes()), direct))
	const list = `find . -printf '%p %M %U %n %T@ %l\n' | sort`
	for _, crashed := range []bool{false, true} {
		dir := t.TempDir()
		must(t, Stage(t.Context(), bytes.NewReader(packed.Bytes()), dir, func() bool { return false }))
		if crashed { // after the first move
			sh(t, dir, "mv "+unpacked+"/d .; touch -d @5 "+unpacked)
		}
		var pods sync.WaitGroup
		for range 4 {
			pods.Go(func() {
				err := Settle(dir)
				if there, _ := os.ReadDir(dir); err != nil || len(there) != 3003 {
					t.Errorf("crashed %t: %v, and %d files", crashed, err, len(there))
				}
			})
		}
		pods.Wait()
		if got, want := sh(t, dir, list), sh(t, direct, list); !bytes.Equal(got, want) {
			t.Errorf("crashed %t: there is\n%.300s\nwant\n%.300s", crashed, got, want)
		}
	}
}

func TestSettleReplacesNothingAndFollowsNoLink(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	sh(t, dir, "mkdir "+unpacked+"; echo staged >"+unpacked+"/f; echo mine >f")
	if err, both := Settle(dir), sh(t, dir, "cat f "+unpacked+"/f"); err == nil || string(both) != "mine\nstaged\n" {
		t.Errorf("%v, and the files have %q", err, both)
	}
	sh(t, dir, "rm -r "+unpacked+"; touch "+outside+"/g; ln -s "+outside+" "+unpacked)
	must(t, Settle(dir))
	_, err := os.Stat(filepath.Join(outside, "g"))
	must(t, err)
}

func TestAnArchiveWithAStagingDirectoryIsRefused(t *testing.T) {
	for _, name := range []string{unpacking, unpacked} {
		dir := t.TempDir()
		err := Stage(t.Context(), bytes.NewReader(sh(t, t.TempDir(), "mkdir "+name+"; tar c .")), dir, func() bool { return false })
		if there, _ := os.ReadDir(dir); !strings.Contains(fmt.Sprint(err), "the archive has "+name) || len(there) > 0 {
			t.Errorf("%v, and there is %v", err, there)
		}
	}
}
