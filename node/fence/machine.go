package fence

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rundigitalplatform/rookery/internal/host/system"
)

// Machine is what a [Lease] and its guard use of the machine that they are on: [System], or a pretended one.
// Its methods may be called concurrently.
type Machine interface {
	// Uptime is the time since the machine booted, the time that it slept included. Nobody sets it.
	Uptime() time.Duration
	// Sleep returns at an Uptime, also if the machine has slept past it, or when ctx ends.
	Sleep(ctx context.Context, until time.Duration) error
	// Pause freezes a group, and all that begins in it later. It does not wait: a process that is in the kernel
	// runs none of its own code again. Pause and Resume are idempotent.
	Pause(group string) error
	// Resume thaws a group, unless the Uptime has reached until.
	Resume(group string, until time.Duration) error
	// Order is what was told last. The error is [fs.ErrNotExist] if there is nothing to guard.
	Order() (Order, error)
	// Tell replaces the order, and makes sure that a guard runs, which outlives this program.
	Tell(o Order) error
	// Dismiss takes the order back: there is nothing to guard.
	Dismiss() error
	// Kill ends all that runs in a control group, and nothing begins there any more: a pod that may run again gets
	// another one. left is how many processes it found; a group that is gone has none.
	Kill(group string) (left int, err error)
}

// Order is what a daemon leaves to the guard. Times are as [Machine.Uptime].
type Order struct {
	Until time.Duration // when the groups are to be stopped
	// Lease is when the lease ends or has ended; 0: there never was one.
	Lease  time.Duration
	Groups []string // directories of control groups
	// Pausable is [Pods.Pausable]. A guard of an earlier version kills these groups too.
	Pausable map[string]string `json:",omitempty"`
	// LANs is [Pods.LANs].
	LANs map[string]Interfaces `json:",omitempty"`
	// Folders are paused with the groups. A guard of an earlier version ignores them.
	Folders []Folder `json:",omitempty"`
	// Restart says that Lease is from [Lease.Restart].
	Restart bool `json:",omitempty"`
	// Vouched is until when [Lease.Vouched] is true for the next daemon.
	Vouched time.Duration `json:",omitempty"`
	// Watchdog is [System.Watchdog].
	Watchdog string `json:",omitempty"`
}

// System is the machine that this program runs on.
type System struct {
	// Guard is the command that runs [Guard], with Dir behind it.
	Guard []string
	// Dir is on a file system in memory, and this peer's alone.
	Dir string
	// Watchdog is the device that resets the machine if the guard has not stopped the pods in time; "": there is none.
	Watchdog string
}

var _ Machine = System{}

// Guards of earlier versions, which pause no folders or unplug no pods, have other lock files, so that they are replaced.
const orderFile, lockFile = "order.json", "guard-4.lock"

// Uptime implements Machine.
func (System) Uptime() time.Duration { return system.Linux{}.Uptime() }

// Sleep implements Machine. It takes no thread.
func (System) Sleep(ctx context.Context, until time.Duration) error {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return fmt.Errorf("wait for the end of a lease: %w", err)
	}
	timer := os.NewFile(uintptr(fd), "timer")
	defer timer.Close()
	if err := unix.TimerfdSettime(fd, unix.TFD_TIMER_ABSTIME, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(until))}, nil); err != nil {
		return fmt.Errorf("wait for the end of a lease: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = timer.SetReadDeadline(time.Unix(1, 0)) })()
	if _, err := timer.Read(make([]byte, 8)); err != nil && ctx.Err() == nil {
		return fmt.Errorf("wait for the end of a lease: %w", err)
	}
	return nil
}

// Order implements Machine.
func (s System) Order() (o Order, err error) {
	if err = s.load(orderFile, &o); err != nil {
		err = fmt.Errorf("read what the guard was told: %w", err)
	}
	return o, err
}

// Tell implements Machine.
func (s System) Tell(o Order) error {
	o.Watchdog = s.Watchdog
	if err := s.write(o); err != nil {
		return fmt.Errorf("tell the guard: %w", err)
	}
	return s.ensureGuard()
}

func (s System) write(o Order) error {
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return err
	}
	return s.store(orderFile, o)
}

// store replaces a file of the directory at once.
func (s System) store(name string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	next := filepath.Join(s.Dir, name+".new")
	if err := os.WriteFile(next, data, 0o600); err != nil {
		return err
	}
	return os.Rename(next, filepath.Join(s.Dir, name))
}

func (s System) load(name string, value any) error {
	data, err := os.ReadFile(filepath.Join(s.Dir, name))
	if err != nil {
		return err
	}
	return json.Unmarshal(data, value)
}

// Dismiss implements Machine.
func (s System) Dismiss() error {
	if err := os.Remove(filepath.Join(s.Dir, orderFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("end the guard: %w", err)
	}
	return nil
}

// lock is the guard's for as long as the file is open; nil: another one has it.
func (s System) lock() (*os.File, error) {
	lock, err := os.OpenFile(filepath.Join(s.Dir, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("look for the guard: %w", err)
	}
	err = unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		return lock, nil
	}
	lock.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, nil
	}
	return nil, fmt.Errorf("look for the guard: %w", err)
}

func (s System) guarded() (bool, error) {
	lock, err := s.lock()
	if lock != nil {
		lock.Close()
	}
	return lock == nil && err == nil, err
}

// ensureGuard starts a guard unless one runs, and returns when it does.
func (s System) ensureGuard() error {
	const patience = 5 * time.Second
	if runs, err := s.guarded(); err != nil || runs {
		return err
	}
	log, err := os.OpenFile(filepath.Join(s.Dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("start the guard: %w", err)
	}
	defer log.Close()
	cmd := exec.Command(s.Guard[0], append(s.Guard[1:len(s.Guard):len(s.Guard)], s.Dir)...)
	cmd.Args[0], cmd.Dir, cmd.Stderr = os.Args[0], "/", log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // what ends the daemon's session does not end it
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the guard: %w", err)
	}
	go cmd.Wait()
	for until := time.Now().Add(patience); time.Now().Before(until); time.Sleep(10 * time.Millisecond) {
		if runs, err := s.guarded(); err != nil || runs {
			return err
		}
	}
	return fmt.Errorf("start the guard: it does not run; see %s", log.Name())
}
