package podman

import (
	"context"
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/rundigitalplatform/rookery/runtime"
)

// sliceOf is the systemd unit that is a running sandbox's control group; empty: Podman manages control
// groups itself.
func (g *cgroups) sliceOf(s runtime.Sandbox) string {
	at, err := g.ofSandbox(s)
	if err != nil {
		return "" // it has ended, which whoever bounds it will see
	}
	unit := filepath.Base(g.pod(g.mounts.spent, at.spent))
	if !strings.HasSuffix(unit, ".slice") || !strings.Contains(unit, s.ID) {
		return ""
	}
	return unit
}

// property is one of a systemd unit, org.freedesktop.systemd1(5).
type property struct {
	Name  string
	Value dbus.Variant
}

// busTime bounds a talk with systemd, which answers late while a slow board starts many pods.
const busTime = time.Minute

// The names of systemd's manager on the bus.
const (
	systemdName    = "org.freedesktop.systemd1"
	systemdManager = systemdName + ".Manager."
)

// withSystemd calls do with a connection to the system bus and systemd's manager, for at most busTime.
func withSystemd(ctx context.Context, do func(context.Context, *dbus.Conn, dbus.BusObject) error) error {
	ctx, cancel := context.WithTimeout(ctx, busTime)
	defer cancel()
	conn, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("connect to the system bus: %w", err)
	}
	defer conn.Close()
	return do(ctx, conn, conn.Object(systemdName, "/org/freedesktop/systemd1"))
}

// tellSystemd sets a slice's limits as systemd knows them: at each `systemctl daemon-reload` it writes what
// it knows to the control group.
func tellSystemd(ctx context.Context, slice string, v2 bool, r runtime.Resources) error {
	return withSystemd(ctx, func(ctx context.Context, _ *dbus.Conn, manager dbus.BusObject) error {
		err := manager.CallWithContext(ctx, systemdManager+"SetUnitProperties", 0, slice, true, properties(v2, r)).Err
		if err != nil {
			return fmt.Errorf("set properties of %s: %w", slice, err)
		}
		return nil
	})
}

// startSlice makes a slice without limits, with the controllers for all of them.
func startSlice(ctx context.Context, slice string, v2 bool) error {
	with := append(properties(v2, runtime.Resources{}),
		property{"DefaultDependencies", dbus.MakeVariant(false)}, // or a shutdown would stop it before the daemon
		property{"MemoryAccounting", dbus.MakeVariant(true)}, property{"TasksAccounting", dbus.MakeVariant(true)})
	if !v2 {
		with = append(with, property{"CPUAccounting", dbus.MakeVariant(true)})
	}
	var auxiliary []struct {
		Name       string
		Properties []property
	}
	if err := runJob(ctx, "StartTransientUnit", slice, "replace", with, auxiliary); err != nil {
		return fmt.Errorf("start %s: %w", slice, err)
	}
	return nil
}

// stopSlice ends a slice with all in it. Idempotent.
func stopSlice(ctx context.Context, slice string) error {
	err := runJob(ctx, "StopUnit", slice, "replace")
	if refusal := (dbus.Error{}); err == nil || errors.As(err, &refusal) && refusal.Name == systemdName+".NoSuchUnit" {
		return nil
	}
	return fmt.Errorf("stop %s: %w", slice, err)
}

// runJob calls a method of the manager that queues a job, and waits for the job's end.
func runJob(ctx context.Context, method string, args ...any) error {
	return withSystemd(ctx, func(ctx context.Context, conn *dbus.Conn, manager dbus.BusObject) error {
		// systemd signals the end to whoever has asked for the job, without a subscription. args[0] is the unit.
		err := conn.AddMatchSignalContext(ctx, dbus.WithMatchSender(systemdName), dbus.WithMatchMember("JobRemoved"),
			dbus.WithMatchArg(2, fmt.Sprint(args[0])))
		if err != nil {
			return err
		}
		signals := make(chan *dbus.Signal, 8)
		conn.Signal(signals)
		var job dbus.ObjectPath
		if err := manager.CallWithContext(ctx, systemdManager+method, 0, args...).Store(&job); err != nil {
			return err
		}
		for s := range signals { // closed with the connection, at the latest when ctx ends
			if len(s.Body) != 4 || s.Body[1] != job {
				continue
			}
			if result := s.Body[3]; result != "done" {
				return fmt.Errorf("systemd's job ended as %q", result)
			}
			return nil
		}
		return errors.Join(errors.New("systemd has not finished the job"), ctx.Err())
	})
}

// unbounded is systemd's "infinity".
const unbounded = uint64(math.MaxUint64)

// properties are the limits of a sandbox, all of them.
func properties(v2 bool, r runtime.Resources) []property {
	quota, memory := unbounded, unbounded
	if r.CPUQuota != 0 {
		period := r.CPUPeriod
		if period == 0 {
			period = defaultPeriod
		}
		// For each second. systemd counts in hundredths of a CPU, and would round down.
		const hundredth = 10_000
		quota = (uint64(r.CPUQuota)*1_000_000/period + hundredth - 1) / hundredth * hundredth
	}
	if r.MemoryLimit != 0 {
		memory = uint64(r.MemoryLimit) + engineMemory
	}
	out := []property{{"CPUQuotaPerSecUSec", dbus.MakeVariant(quota)}}
	if !v2 {
		shares := uint64(defaultShares)
		if r.CPUShares != 0 {
			shares = r.CPUShares
		}
		return append(out, property{"CPUShares", dbus.MakeVariant(shares)}, property{"MemoryLimit", dbus.MakeVariant(memory)})
	}
	weight, swap := uint64(defaultWeight), unbounded
	if r.CPUShares != 0 {
		weight = cpuWeight(r.CPUShares)
	}
	if r.MemoryLimit != 0 {
		swap = 0
	}
	return append(out, property{"CPUWeight", dbus.MakeVariant(weight)}, property{"MemoryMax", dbus.MakeVariant(memory)}, property{"MemorySwapMax", dbus.MakeVariant(swap)})
}
