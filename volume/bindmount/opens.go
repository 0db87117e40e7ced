package bindmount

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// openGate lets opens for reading pass, and has those for writing wait. A nil gate does nothing, as on a kernel without
// fanotify's permission events.
type openGate struct {
	fd    int      // of the fanotify group
	group *os.File // the same

	mu       sync.Mutex
	folders  map[uint64]string // by the ID of each watched mount
	outdated map[string]bool   // has each paused folder
	waiting  map[int32]string  // folders, by the descriptor of each unanswered event
	failed   error             // of answers since the last release
}

func newOpenGate() (*openGate, error) {
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_CONTENT|unix.FAN_REPORT_TID|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK,
		unix.O_RDONLY|unix.O_LARGEFILE|unix.O_NONBLOCK|unix.O_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("hold back opens with fanotify: %w", err)
	}
	g := &openGate{fd: fd, group: os.NewFile(uintptr(fd), "fanotify"), folders: map[uint64]string{}, waiting: map[int32]string{}}
	go g.serve()
	return g, nil
}

// expect says which folders are paused. It does not affect the opens that wait.
func (g *openGate) expect(targets []Target) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.outdated = map[string]bool{}
	for _, t := range targets {
		g.outdated[t.Folder] = t.Outdated
	}
}

// watch adds an open mount of a folder. It runs on a thread of [inNamespaces].
func (g *openGate) watch(mount, id int, folder string) error {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	g.folders[uint64(id)] = folder
	g.mu.Unlock()
	err := unix.FanotifyMark(g.fd, unix.FAN_MARK_ADD|unix.FAN_MARK_MOUNT, unix.FAN_OPEN_PERM, unix.AT_FDCWD, pathOf(mount))
	return os.NewSyscallError("fanotify_mark", err)
}

// release lets the waiting opens of ended folders pass. It refuses those of a folder that is outdated, or whose volume
// has been taken away.
func (g *openGate) release(ended []*Anchor) (failed error) {
	if g == nil {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for event, folder := range g.waiting {
		if outdated, paused := g.outdated[folder]; outdated || !paused {
			g.answer(event, slices.ContainsFunc(ended, func(a *Anchor) bool { return a.Folder == folder }))
		}
	}
	failed, g.failed = g.failed, nil
	return failed
}

// close lets all opens pass.
func (g *openGate) close() error {
	if g == nil {
		return nil
	}
	return g.group.Close()
}

// serve judges each open until the gate is closed. The kernel itself refuses one whose event cannot be read.
func (g *openGate) serve() {
	for {
		var event unix.FanotifyEventMetadata
		if err := binary.Read(g.group, binary.NativeEndian, &event); errors.Is(err, os.ErrClosed) {
			return
		} else if err == nil && event.Fd >= 0 {
			g.judge(event.Fd, fmt.Sprint("/proc/", event.Pid))
		}
	}
}

func (g *openGate) judge(event int32, thread string) {
	x, err := stat(int(event), "")
	reads := err == nil && onlyReads(thread, int(event))
	spared := !reads && isSpared(thread)
	g.mu.Lock()
	defer g.mu.Unlock()
	folder := g.folders[x.Mnt_id]
	switch outdated, paused := g.outdated[folder]; {
	case reads, !paused:
		g.answer(event, true)
	case outdated, spared:
		g.answer(event, false)
	default:
		g.waiting[event] = folder
		// The answer needs only the number. With the file open, this process would be one of the folder's users.
		g.failed = errors.Join(g.failed, unix.Dup3(unix.Stderr, int(event), unix.O_CLOEXEC))
	}
}

// answer is called with mu. ENOENT is for a program that was killed while it waited.
func (g *openGate) answer(event int32, allow bool) {
	response := unix.FanotifyResponse{Fd: event, Response: unix.FAN_DENY}
	if allow {
		response.Response = unix.FAN_ALLOW
	}
	if err := binary.Write(g.group, binary.NativeEndian, response); err != nil && !errors.Is(err, unix.ENOENT) {
		g.failed = fmt.Errorf("answer an open: %w", err)
	}
	g.failed = errors.Join(g.failed, unix.Close(int(event)))
	delete(g.waiting, event)
}

// onlyReads tells whether a thread is known to open a file for reading only. fanotify does not say that.
func onlyReads(thread string, file int) bool {
	call, _ := os.ReadFile(thread + "/syscall") // without it the lease below decides
	// The thread may not have gone to sleep yet.
	for tries := 0; string(call) == "running\n" && tries < 100; tries++ {
		time.Sleep(time.Millisecond)
		call, _ = os.ReadFile(thread + "/syscall")
	}
	if flags, known := openFlags(string(call), runtime.GOARCH); known {
		return flags&(unix.O_ACCMODE|unix.O_TRUNC) == unix.O_RDONLY
	}
	// A read lease is refused while anybody has the file for writing, this thread included. It ends with the descriptor.
	_, err := unix.FcntlInt(uintptr(file), unix.F_SETLEASE, unix.F_RDLCK)
	return err == nil
}

// openFlags reads the flags of an open or an openat from the text of /proc/PID/syscall.
func openFlags(call, arch string) (flags uint64, known bool) {
	fields := strings.Fields(call) // NUMBER ARGUMENT…
	if len(fields) < 4 {
		return 0, false
	}
	argument := ""
	switch fields[0] {
	case strconv.Itoa(unix.SYS_OPENAT):
		argument = fields[3]
	case map[string]string{"amd64": "2", "arm": "5"}[arch]: // open, which musl still uses
		argument = fields[2]
	}
	flags, err := strconv.ParseUint(argument, 0, 64)
	return flags, err == nil
}
