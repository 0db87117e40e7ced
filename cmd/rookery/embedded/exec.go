package embedded

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// ExecFromCache replaces this process by the unpacked program. args begin with its name. It returns only on failure.
func (p Program) ExecFromCache(args, env []string) error {
	path, err := p.Unpack()
	if err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", path, syscall.Exec(path, args, env))
}

// ExecFromMemory is [Program.ExecFromCache] without any file system (memfd_create(2)). The whole program stays in
// shared memory for as long as it runs. The sysctl vm.memfd_noexec=2 or a security module may refuse it.
func (p Program) ExecFromMemory(args []string) error {
	file, err := p.InMemory()
	if err != nil {
		return err
	}
	defer file.Close()
	err = syscall.Exec(fmt.Sprintf("/proc/self/fd/%d", file.Fd()), args, os.Environ())
	return fmt.Errorf("run %s from memory: %w", p, err)
}

// InMemory unpacks the program to a sealed file in memory, which the caller closes.
func (p Program) InMemory() (*os.File, error) {
	program, err := p.Bytes()
	if err != nil {
		return nil, err
	}
	file, err := inMemory(string(p), program)
	if err != nil {
		return nil, fmt.Errorf("unpack %s to memory: %w", p, err)
	}
	return file, nil
}

// inMemory returns a file that has the program, can be executed, and cannot be changed.
func inMemory(name string, program []byte) (*os.File, error) {
	const flags = unix.MFD_CLOEXEC | unix.MFD_ALLOW_SEALING
	fd, err := unix.MemfdCreate(name, flags|unix.MFD_EXEC)
	if errors.Is(err, unix.EINVAL) { // before Linux 6.3 there is no such flag, and each can be executed
		fd, err = unix.MemfdCreate(name, flags)
	}
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), name)
	if _, err = file.Write(program); err == nil {
		const seals = unix.F_SEAL_SEAL | unix.F_SEAL_SHRINK | unix.F_SEAL_GROW | unix.F_SEAL_WRITE
		_, err = unix.FcntlInt(file.Fd(), unix.F_ADD_SEALS, seals)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}
