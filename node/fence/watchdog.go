package fence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// resetter resets the machine when its time is up, whatever its programs do.
type resetter interface {
	arm(device string, seconds int) error
	disarm() error
}

// watched is the guard's machine. Its hardware watchdog expires 1 to 2 s after the order, unless the pods have been
// stopped by then.
type watched struct {
	Machine
	dog resetter
	log *slog.Logger

	armed    time.Duration // for this end of an order
	unkilled bool          // pods of the order may run
	order    Order
}

// Order implements Machine.
func (w *watched) Order() (o Order, err error) {
	w.order, err = w.Machine.Order()
	w.unkilled = len(w.order.Groups) > 0 && w.order.Until > w.Uptime()
	return w.order, err
}

// Kill implements Machine.
func (w *watched) Kill(group string) (int, error) {
	left, err := w.Machine.Kill(group)
	w.unkilled = w.unkilled || err != nil
	return left, err
}

// Sleep implements Machine. It returns early, so that the watchdog learns of renewals in good time.
func (w *watched) Sleep(ctx context.Context, until time.Duration) error {
	var err error
	switch o, now := w.order, w.Uptime(); {
	case o.Watchdog == "" || !w.unkilled:
		w.armed, err = 0, w.dog.disarm()
	case o.Until > now+Time: // of a restart: boards have no such timeout
		w.armed, err = 0, w.dog.arm(o.Watchdog, int(Time/time.Second)+2)
	case w.armed != o.Until:
		w.armed, err = o.Until, w.dog.arm(o.Watchdog, int(max(o.Until-now, 0)/time.Second)+2)
	}
	if err != nil {
		w.log.Error("hardware watchdog", "err", err)
	}
	if w.order.Watchdog != "" {
		until = min(until, w.Uptime()+time.Second)
	}
	return w.Machine.Sleep(ctx, until)
}

// watchdog is a device of the kernel's watchdog API. It runs from when it is opened until it is closed after a "V".
type watchdog struct{ file *os.File }

func (d *watchdog) arm(device string, seconds int) (err error) {
	if d.file == nil {
		if d.file, err = os.OpenFile(device, os.O_WRONLY, 0); err != nil {
			return err
		}
	}
	// The kernel starts the time anew with it.
	if err := unix.IoctlSetPointerInt(int(d.file.Fd()), unix.WDIOC_SETTIMEOUT, seconds); err != nil {
		return errors.Join(fmt.Errorf("set %s to %d s: %w", device, seconds, err), d.disarm())
	}
	return nil
}

func (d *watchdog) disarm() error {
	file := d.file
	if d.file = nil; file == nil {
		return nil
	}
	_, err := file.WriteString("V")
	return errors.Join(err, file.Close())
}

// CheckWatchdog says why the guard could not use [System.Watchdog]; nil: it can, or there is none.
func (s System) CheckWatchdog() error {
	if s.Watchdog == "" {
		return nil
	}
	var st unix.Stat_t
	if err := unix.Stat(s.Watchdog, &st); err != nil {
		return fmt.Errorf("watchdog %s: %w; load its driver, or remove the setting", s.Watchdog, err)
	}
	dev := uint64(st.Rdev)
	nowayout, err := os.ReadFile(fmt.Sprintf("/sys/dev/char/%d:%d/nowayout", unix.Major(dev), unix.Minor(dev)))
	switch {
	case err != nil || st.Mode&unix.S_IFMT != unix.S_IFCHR:
		return fmt.Errorf("watchdog %s is none that /sys/class/watchdog describes: name one such as /dev/watchdog0", s.Watchdog)
	case strings.TrimSpace(string(nowayout)) != "0":
		return fmt.Errorf("watchdog %s cannot be stopped, and would reset a healthy machine: load its driver with nowayout=0",
			s.Watchdog)
	}
	if _, err := s.Order(); err == nil {
		return nil // the guard of the daemon before may have it
	}
	var dog watchdog
	if err := errors.Join(dog.arm(s.Watchdog, int(Time/time.Second)), dog.disarm()); errors.Is(err, unix.EBUSY) {
		return fmt.Errorf("another program has the watchdog %s, as systemd does on Raspberry Pi OS: remove the setting; or "+
			"write the lines [Manager] and RuntimeWatchdogSec=off to /etc/systemd/system.conf.d/90-watchdog.conf, and reboot",
			s.Watchdog)
	} else if err != nil {
		return fmt.Errorf("watchdog: %w; name another device, or remove the setting", err)
	}
	return nil
}
