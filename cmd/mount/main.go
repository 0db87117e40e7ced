// Command mount is both ends of `rookery volumes mount` and of live folders. rookery carries it
// (cmd/rookery/embedded).
//
//	mount serve DIR TENURE ro|rw   answers a daemon's requests on its standard input, which is a socket
//	mount attach SOURCE DIR        mounts the job on its standard input, and says so on its standard output
//	mount keep                     mounts the jobs that arrive at the listening socket with descriptor 3
//	mount journal DIR              serves synchronous volumes in DIR, for a daemon at the same kind of socket
//	mount probe DIR                fails unless the mounted volume answers
//	mount mirror SINCE             makes the directory with descriptor 4 equal to that with 3
//	mount measure                  prints, as JSON, what that would take of its disk
//	mount outline                  is mirror, but leaves the regular files empty
//	mount move BYTES               moves that much from the tree with 3 into its outline with 4, and says what is left
//	mount fingerprint              prints a hash of the tree with descriptor 3
//	mount difference               prints, quoted, the first path at which the trees with 3 and 4 differ
//	mount trim FINGERPRINT         deletes from the tree with 3 what that with 4 lacks, and prints its new hash
//	mount overlay                  serves the file with descriptor 4 at the FUSE device 3, with all writes kept in memory
package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"log/syslog"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/volume/fuse/dirsync"
	"github.com/rundigitalplatform/rookery/volume/fuse/journalfs"
	"github.com/rundigitalplatform/rookery/volume/fuse/overlay"
	"github.com/rundigitalplatform/rookery/volume/fuse/remotefs"
	"github.com/rundigitalplatform/rookery/volume/mounts/mountwire"
)

func main() {
	err := errors.New("this program is started by `rookery volumes mount`")
	switch args := os.Args[1:]; {
	case len(args) == 4 && args[0] == "serve":
		err = serve(args[1], args[2], args[3] != "rw")
	case len(args) == 3 && args[0] == "attach": // the arguments are for lists of processes
		err = attach()
	case len(args) == 1 && args[0] == "keep":
		err = keep(os.NewFile(3, "socket"))
	case len(args) == 2 && args[0] == "journal":
		err = journalfs.Serve(os.NewFile(3, "socket"), args[1])
	case len(args) == 1 && args[0] == "overlay":
		err = overlay.Serve(3, os.NewFile(4, "image"))
	case len(args) == 2 && args[0] == "probe":
		_, err = os.ReadDir(args[1])
	case len(args) == 2 && args[0] == "mirror":
		var since int64
		if since, err = strconv.ParseInt(args[1], 10, 64); err == nil {
			err = dirsync.Run(os.NewFile(3, "source"), os.NewFile(4, "target"), since)
		}
	case len(args) == 1 && args[0] == "measure":
		var room mountwire.Room
		if room, err = dirsync.Measure(os.NewFile(3, "source"), os.NewFile(4, "target")); err == nil {
			err = json.NewEncoder(os.Stdout).Encode(room)
		}
	case len(args) == 1 && args[0] == "outline":
		err = dirsync.Outline(os.NewFile(3, "source"), os.NewFile(4, "target"))
	case len(args) == 2 && args[0] == "move":
		err = move(args[1])
	case len(args) == 1 && args[0] == "difference":
		var path string
		if path, err = dirsync.Difference(os.NewFile(3, "directory"), os.NewFile(4, "volume")); path != "" {
			_, err = fmt.Printf("%q\n", path)
		}
	case len(args) == 2 && args[0] == "trim":
		var line string
		if line, err = dirsync.Trim(os.NewFile(3, "directory"), os.NewFile(4, "volume"), args[1]); err == nil {
			_, err = fmt.Println(line)
		}
	case len(args) == 1 && args[0] == "fingerprint":
		var line string
		if line, err = dirsync.Fingerprint(os.NewFile(3, "directory")); err == nil {
			_, err = fmt.Println(line)
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func move(bytes string) error {
	limit, err := strconv.ParseInt(bytes, 10, 64)
	if err != nil {
		return err
	}
	left, err := dirsync.Move(os.NewFile(3, "source"), os.NewFile(4, "target"), limit)
	if err == nil {
		_, err = fmt.Println(left)
	}
	return err
}

// serve keeps only the capabilities for other users' files. With CAP_SYS_RESOURCE it would exceed a quota of ext4.
func serve(dir, tenure string, readOnly bool) error {
	const keep = 1<<unix.CAP_CHOWN | 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_FOWNER | 1<<unix.CAP_FSETID |
		1<<unix.CAP_MKNOD | 1<<unix.CAP_SETFCAP
	runtime.LockOSThread() // capabilities are a thread's
	header, sets := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	err := unix.Capget(&header, &sets[0])
	sets = [2]unix.CapUserData{{Effective: sets[0].Effective & keep, Permitted: sets[0].Permitted & keep}}
	if err := errors.Join(err, unix.Capset(&header, &sets[0])); err != nil {
		return fmt.Errorf("drop capabilities: %w", err)
	}
	unix.Umask(0)
	return remotefs.Serve(os.Stdin, dir, tenure, readOnly)
}

// attach returns when the volume is unmounted, or unmounts it at a signal.
func attach() error {
	var job mountwire.Job
	if err := json.NewDecoder(os.Stdin).Decode(&job); err != nil {
		return fmt.Errorf("read what to mount: %w", err)
	}
	var peers dialer
	if err := peers.set(job); err != nil {
		return err
	}
	signal.Ignore(unix.SIGPIPE) // in the background nobody reads the output
	var out io.Writer = os.Stdout
	if !job.Foreground {
		if system, err := syslog.New(syslog.LOG_DAEMON|syslog.LOG_NOTICE, "rookery-mount"); err == nil {
			out = system
		}
	}
	server, err := remotefs.Mount(job, peers.dial, slog.New(slog.NewTextHandler(out, nil)).With("dir", job.Dir))
	if err != nil {
		return err
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, unix.SIGINT, unix.SIGTERM, unix.SIGHUP)
	umount := "umount"
	if os.Geteuid() != 0 {
		umount = "fusermount -u"
	}
	fmt.Printf("%s is mounted on %s, until `%s %[2]s`.\n", cmp.Or(job.Shown, job.Source), job.Dir, umount)
	go func() {
		server.Wait()
		stop <- nil
	}()
	switch {
	case <-stop == nil:
		return nil
	case os.Geteuid() == 0:
		return unix.Unmount(job.Dir, unix.MNT_DETACH)
	}
	return exec.Command("fusermount", "-uz", job.Dir).Run()
}
