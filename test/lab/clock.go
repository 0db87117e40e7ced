package lab

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"time"
)

// No namespace has a time of day of its own, and a static program loads no library that could pretend one. So the lab changes
// time.now (runtime/time_linux_amd64.s) in the memory of the daemon: where it takes the seconds, it jumps to code that adds some.
const (
	loadSeconds = "\x48\x8b\x44\x24\x10"                                             // MOVQ 16(SP), AX
	loadRest    = "\x48\x8b\x7c\x24\x18\x48\x8b\x0c\x24\x48\x69\xc9\x00\xca\x9a\x3b" // the three instructions after it
	withoutVDSO = "\xb8\xe4\x00\x00\x00\x0f\x05"                                     // begins what is never run, and so is room
	addToAX     = "\x48\x05"
	jump        = 0xeb
)

// SkewClock has the clock of a host's daemon be so far ahead, or behind, by 68 years at most, until the daemon ends. Its pods
// keep the machine's. [errors.ErrUnsupported] on other machines than amd64.
func (l *Lab) SkewClock(host string, ahead time.Duration) error {
	if runtime.GOARCH != "amd64" {
		return fmt.Errorf("skew a clock on %s: %w", runtime.GOARCH, errors.ErrUnsupported)
	}
	daemons, err := l.Daemons()
	if err != nil || daemons[host] == 0 {
		return errors.Join(err, fmt.Errorf("the daemon of %s does not run", host))
	}
	at, room, err := findNow(fmt.Sprintf("/proc/%d/exe", daemons[host]))
	if err != nil {
		return err
	}
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", daemons[host]), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer memory.Close()
	code := binary.LittleEndian.AppendUint32([]byte(loadSeconds+addToAX), uint32(int32(ahead/time.Second)))
	code = slices.Concat(code, []byte{jump, byte(len(loadSeconds) - (room + len(code) + 2))})
	if _, err := memory.WriteAt(code, at+int64(room)); err != nil {
		return err
	}
	_, err = memory.WriteAt([]byte{jump, byte(room - 2)}, at)
	return err
}

// findNow returns the address of loadSeconds in a program, and how many bytes later there is room.
func findNow(program string) (at int64, room int, err error) {
	f, err := elf.Open(program)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	text := f.Section(".text")
	code, err := text.Data()
	if err != nil {
		return 0, 0, err
	}
	if i := bytes.Index(code, []byte(loadSeconds+loadRest)); i >= 0 {
		if room = bytes.Index(code[i:i+100], []byte(withoutVDSO)); room > 0 {
			return int64(text.Addr) + int64(i), room, nil
		}
	}
	return 0, 0, fmt.Errorf("time.now in %s is not as in Go 1.27: test/lab/clock.go has to follow", program)
}
