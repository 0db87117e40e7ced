// Package inotify finds the processes that watch some files. A watch belongs to an inode and not to a path, so it goes
// silent when another directory takes the path. Live folders use this package to name the programs that are affected.
package inotify

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/rundigitalplatform/rookery/internal/printable"
)

// Process identifies a process, even after its PID has been used again.
type Process struct {
	PID   int    `json:"pid"`
	Start string `json:"start"` // in ticks since the boot
	Name  string `json:"name"`
}

func (p Process) String() string { return fmt.Sprintf("%s (%d)", p.Name, p.PID) }

// Names lists processes for people.
func Names(all []Process) string {
	var names []string
	for _, p := range all {
		names = append(names, p.String())
	}
	return strings.Join(names, ", ")
}

func (p Process) dir() string { return "/proc/" + strconv.Itoa(p.PID) }

// find reports false for a process that has ended.
func find(pid int) (Process, bool) {
	const startField = 19 // after "PID (NAME)"
	p := Process{PID: pid}
	stat, _ := os.ReadFile(p.dir() + "/stat")
	from, to := bytes.IndexByte(stat, '('), bytes.LastIndexByte(stat, ')')
	fields := strings.Fields(string(stat[to+1:]))
	if from < 0 || len(fields) <= startField || fields[0] == "Z" {
		return p, false
	}
	p.Name, p.Start = printable.Text(string(stat[from+1:to])), fields[startField]
	return p, true
}

// Runs reports whether the process still exists.
func (p Process) Runs() bool {
	now, found := find(p.PID)
	return found && now.Start == p.Start
}

// InContainer reports whether the process has another root directory than this one.
func (p Process) InContainer() bool {
	theirs, err1 := os.Stat(p.dir() + "/root")
	ours, err2 := os.Stat("/")
	return err1 == nil && err2 == nil && !os.SameFile(theirs, ours)
}

// Watchers returns the other processes that watch any of the files.
func Watchers(files Files) (all []Process) {
	dirs, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range dirs {
		pid, _ := strconv.Atoi(filepath.Base(dir)) // it is a number
		if p, found := find(pid); found && pid != os.Getpid() && p.Watches(files) {
			all = append(all, p)
		}
	}
	return all
}

// Watches reports whether the process watches any of the files. What cannot be read has been closed meanwhile.
func (p Process) Watches(files Files) bool {
	links, _ := filepath.Glob(p.dir() + "/fd/*")
	return slices.ContainsFunc(links, func(link string) bool {
		if target, _ := os.Readlink(link); target != "anon_inode:inotify" {
			return false
		}
		info, err := os.Open(p.dir() + "/fdinfo/" + filepath.Base(link))
		if err != nil {
			return false
		}
		defer info.Close()
		for lines := bufio.NewScanner(info); lines.Scan(); {
			if w, is := parseWatch(lines.Text()); is && files.has(w) {
				return true
			}
		}
		return false
	})
}

// watch is a line of fdinfo, as in proc_pid_fdinfo(5).
type watch struct {
	major, minor int
	handle       []byte // as from name_to_handle_at(2); nil if the file system has none
}

func parseWatch(line string) (w watch, ok bool) {
	const minorBits = 20 // in the kernel's own dev_t
	var device, ignored uint64
	if _, err := fmt.Sscanf(line, "inotify wd:%x ino:%x sdev:%x", &ignored, &ignored, &device); err != nil {
		return w, false
	}
	w.major, w.minor = int(device>>minorBits), int(device&(1<<minorBits-1))
	_, handle, has := strings.Cut(line, "f_handle:")
	if has {
		_, err := fmt.Sscanf(handle, "%x", &w.handle)
		return w, err == nil
	}
	return w, true
}
