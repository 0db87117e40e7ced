package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// mishap is something that happens to a host, and ends again.
type mishap struct {
	name       string
	hurt, mend func(ctx context.Context, host string) error
}

// trouble has a peer suffer for a while. What happens goes round with the seed, so that few seeds in a row have all kinds.
func trouble(t *testing.T, seed int, fate *rand.Rand, victim string) (what string) {
	lines := []mishap{
		{"is cut off", shared.Cut, shared.Heal},
		{"hears nobody", shared.Deafen, shared.BothWays},
		{"is heard by nobody", shared.Mute, shared.BothWays},
		{"loses packets", shared.Spoil, shared.BothWays},
	}
	cut := lines[fate.IntN(len(lines))]
	kinds := [][]mishap{
		{cut},
		{torn(fate)},
		{standsStill("rookery"), cut},
		{standsStill("podman"), cut},
		{cut, leaderDies(t, fate)},
		{{"loses its power", shared.Crash, start}},
		{{"has its daemon killed", shared.Kill, start}},
		{{"has a slow line", func(ctx context.Context, host string) error { return shared.Throttle(ctx, host, 100, time.Second) }, shared.Unthrottle}},
		{{"has a full disk", func(_ context.Context, host string) error { return shared.FillDisk(host) },
			func(_ context.Context, host string) error { return shared.FreeDisk(host) }}},
		{wrongClock(fate)},
		{wrongClock(fate), cut},
		{allMove(t)},
	}
	mishaps := kinds[seed%len(kinds)]
	what = victim
	for _, f := range mishaps {
		what += " " + f.name + ","
		if err := f.hurt(t.Context(), victim); errors.Is(err, errors.ErrUnsupported) {
			return "left out: " + err.Error()
		} else if err != nil {
			t.Fatal(what, err)
		}
	}
	// Pods are replaced after 13 to 18 s.
	long := time.Duration(8000+fate.IntN(20000)) * time.Millisecond
	time.Sleep(long)
	for _, i := range fate.Perm(len(mishaps)) {
		if err := mishaps[i].mend(t.Context(), victim); err != nil {
			t.Fatal(what, err)
		}
		time.Sleep(time.Duration(fate.IntN(2000)) * time.Millisecond)
	}
	return fmt.Sprintf("%s for %s", what, long)
}

func start(ctx context.Context, host string) error {
	return shared.Start(ctx, host, "--lan-zone", "home.arpa")
}

func standsStill(program string) mishap {
	signal := func(name string) func(context.Context, string) error {
		return func(ctx context.Context, host string) error {
			_, err := shared.Run(ctx, host, "pkill", "-"+name, "-x", program)
			return err
		}
	}
	return mishap{"has its " + program + " stand still", signal("STOP"), signal("CONT")}
}

func leaderDies(t *testing.T, fate *rand.Rand) mishap {
	leader, pause := shared.Leader(t), time.Duration(fate.IntN(15000))*time.Millisecond
	return mishap{fmt.Sprintf("after %s %s, which leads, dies", pause, leader),
		func(ctx context.Context, _ string) error { time.Sleep(pause); return shared.Kill(ctx, leader) },
		func(ctx context.Context, _ string) error { return start(ctx, leader) }}
}

// torn is a power loss that takes one sector in a hundred of the log.
func torn(fate *rand.Rand) mishap {
	sectors := rand.New(rand.NewPCG(fate.Uint64(), 0)) // how many there are differs from run to run
	return mishap{"loses its power and sectors of its log", func(ctx context.Context, host string) error {
		return errors.Join(shared.Crash(ctx, host), lab.Rot(filepath.Join(shared.StateDir(host), "raft.db"), func(log []byte) {
			for range len(log) / 512 / 100 {
				clear(log[512*sectors.IntN(len(log)/512):][:512])
			}
		}))
	}, start}
}

func wrongClock(fate *rand.Rand) mishap {
	ahead := []time.Duration{time.Until(time.Unix(60, 0)), -time.Hour, time.Hour, 24 * 365 * 24 * time.Hour}[fate.IntN(4)]
	return mishap{"has its clock jump to " + time.Now().Add(ahead).Format(time.DateTime),
		func(_ context.Context, host string) error { return shared.SkewClock(host, ahead) },
		func(_ context.Context, host string) error { return shared.SkewClock(host, 0) }}
}

func allMove(t *testing.T) mishap {
	var back func()
	return mishap{"and all others get new addresses",
		func(context.Context, string) error { back = moveAll(t); return nil },
		func(context.Context, string) error { back(); return nil }}
}
