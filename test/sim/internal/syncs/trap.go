package syncs

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Pair returns the two ends of a socket, one for [Copies.Serve] and one for [Trap].
func Pair() (parent, child *os.File, _ error) {
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("make a pair of sockets: %w", err)
	}
	return os.NewFile(uintptr(ends[0]), "parent"), os.NewFile(uintptr(ends[1]), "child"), nil
}

// Trap hands all later syncs of this process to its parent. It also refuses the process all new sockets.
func Trap(child *os.File) error {
	defer child.Close()
	const load, equals, answer = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	filter := []unix.SockFilter{{Code: load}} // the number of the system call
	for call, verdict := range map[uint32]uint32{
		unix.SYS_FSYNC: unix.SECCOMP_RET_USER_NOTIF, unix.SYS_FDATASYNC: unix.SECCOMP_RET_USER_NOTIF,
		unix.SYS_FALLOCATE: unix.SECCOMP_RET_USER_NOTIF,
		unix.SYS_SYNCFS:    unix.SECCOMP_RET_ERRNO, // it succeeds, and spares the real disk. Only pools call it
		unix.SYS_SOCKET:    unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM),
	} {
		filter = append(filter, unix.SockFilter{Code: equals, K: call, Jf: 1}, unix.SockFilter{Code: answer, K: verdict})
	}
	filter = append(filter, unix.SockFilter{Code: answer, K: unix.SECCOMP_RET_ALLOW})

	runtime.LockOSThread() // the other threads get both from this one
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("renounce privileges: %w", err)
	}
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_TSYNC | unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	listener, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("install a seccomp filter with a listener, which needs Linux 5.7 and no such filter around it: %w", errno)
	}
	defer unix.Close(int(listener))
	return unix.Sendmsg(int(child.Fd()), []byte{0}, unix.UnixRights(int(listener)), nil, 0)
}

// notification and response are struct seccomp_notif and struct seccomp_notif_resp.
type (
	notification struct {
		id        uint64
		thread, _ uint32
		call, _   uint32
		_         uint64
		args      [6]uint64
	}
	response struct {
		id uint64
		_  [2]uint64 // success
	}
)

// Serve answers the syncs of a child until that has ended. After a failure, they fail.
func (c Copies) Serve(parent *os.File) error {
	listener, err := receive(parent)
	if err != nil {
		if err == io.EOF { // it has ended before its trap
			return nil
		}
		return fmt.Errorf("receive the child's syncs: %w", err)
	}
	defer unix.Close(listener)
	for {
		ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(ready, -1); err == unix.EINTR {
			continue
		} else if err != nil || ready[0].Revents&unix.POLLIN == 0 {
			return err
		}
		// A call that a signal interrupts is gone, and comes again.
		var n notification
		err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n))
		if file := fmt.Sprintf("/proc/%d/fd/%d", n.thread, n.args[0]); err == nil && n.call == unix.SYS_FALLOCATE {
			err = c.allocate(file, uint32(n.args[1]), int64(n.args[2]), int64(n.args[3]))
		} else if err == nil {
			err = c.sync(file)
		}
		if unanswered := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&response{id: n.id})); err != nil && unanswered == nil {
			return fmt.Errorf("answer a sync: %w", err)
		}
	}
}

func receive(parent *os.File) (fd int, _ error) {
	defer parent.Close()
	control := make([]byte, unix.CmsgSpace(4))
	n, _, _, _, err := unix.Recvmsg(int(parent.Fd()), make([]byte, 1), control, unix.MSG_CMSG_CLOEXEC)
	if err != nil {
		return 0, err
	} else if n == 0 {
		return 0, io.EOF
	}
	messages, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return 0, err
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return 0, err
	}
	return fds[0], nil
}

func ioctl(fd int, request uintptr, arg unsafe.Pointer) error {
	for {
		switch _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(arg)); errno {
		case 0:
			return nil
		case unix.EINTR:
		default:
			return errno
		}
	}
}
