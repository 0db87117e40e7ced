package journalfs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// TestWalk makes the same random calls on a volume and in a plain directory of the same file system. They have the same
// results, and the journal has all that they have done. JOURNAL_WALKS is the number of seeds for each case.
func TestWalk(t *testing.T) {
	seeds := must(strconv.ParseUint(cmp.Or(os.Getenv("JOURNAL_WALKS"), "2"), 10, 64))
	for _, disk := range []string{"temporary", "btrfs"} {
		t.Run(disk, func(t *testing.T) {
			if disk == "btrfs" {
				useBtrfs(t)
			}
			for seed := range seeds {
				for _, programs := range []int{1, 4} {
					t.Run(fmt.Sprintf("seed %d with %d programs", seed, programs), func(t *testing.T) { walk(t, seed, programs) })
				}
			}
		})
	}
}

func walk(t *testing.T, seed uint64, programs int) {
	s := serve(t)
	close(s.acknowledge)
	plain := s.files + "-plain"
	must(0, errors.Join(os.Mkdir(plain, 0o777), os.Chmod(plain, 0o777)))
	got, want := run(s.mount, seed, programs), run(plain, seed, programs)
	for i := range want {
		for step := range want[i] {
			if got[i][step] != want[i][step] {
				t.Fatalf("program %d, after\n%s\ngets\n%s\ninstead of\n%s",
					i, strings.Join(want[i][max(step-30, 0):step], "\n"), got[i][step], want[i][step])
			}
		}
	}
	compare(t, "the mount", picture(s.mount, false), picture(plain, false))
	shell(t, s.mount, "find . -type f -exec sync {} +") // mapped pages
	compare(t, "the kernel's cache", picture(s.mount, true), picture(s.files, true))
	s.checkReplay(t)
}

// run runs programs side by side in a new directory, which is renamed all the time. It returns their steps.
func run(dir string, seed uint64, programs int) [][]string {
	must(0, errors.Join(os.Mkdir(dir+"/top", 0o777), os.Chmod(dir+"/top", 0o777),
		os.WriteFile(dir+"/top/shared", make([]byte, 8192), 0o666), os.Chmod(dir+"/top/shared", 0o666)))
	top, steps := openDir(dir+"/top"), make([][]string, programs)
	defer unix.Close(top)
	var running, renaming sync.WaitGroup
	for i := range programs {
		running.Go(func() {
			runtime.LockOSThread() // it ends with the goroutine, and so does its user
			p := newProgram(top, i, seed)
			defer p.close()
			for range 3000 / programs {
				steps[i] = append(steps[i], p.step())
			}
		})
	}
	done := make(chan struct{})
	renaming.Go(func() {
		for programs > 1 {
			select {
			case <-done:
				return
			default:
				must(0, errors.Join(os.Rename(dir+"/top", dir+"/moved"), os.Rename(dir+"/moved", dir+"/top")))
			}
		}
	})
	running.Wait()
	close(done)
	renaming.Wait()
	return steps
}
