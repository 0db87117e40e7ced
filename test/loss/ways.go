// Package loss is the table of the ways in which a machine can go, and does each to a lab. The test of node health,
// the lab test and the bench all walk this table, and docs/design/failure.md shows it.
package loss

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rundigitalplatform/rookery/test/lab"
)

// Sign is how the leader learns that a machine has gone.
type Sign string

// The signs.
const (
	Dead      Sign = "gossip loses it"
	Announced Sign = "it says so"
	Unmet     Sign = "gossip does not meet it"
)

// Way is one case.
type Way struct {
	Name, What string
	Sign       Sign
	Leader     bool          // it happens to the leader, not to a follower
	Back       time.Duration // the machine is back by itself so long after it has gone; 0: it stays away
	Moves      bool          // its pods go elsewhere, once; else they stay

	gone, back step // back is done after Back, or when the pods have moved
}

// step does something to the victim.
type step func(l *lab.Lab, ctx context.Context, victim string) error

// Ways returns the table.
func Ways() []Way {
	cut, heal, crash, poweroff := (*lab.Lab).Cut, (*lab.Lab).Heal, (*lab.Lab).Crash, (*lab.Lab).Poweroff
	return []Way{
		{"cut", "the cable is pulled", Dead, false, 0, true, cut, heal},
		{"leader-cut", "the leader's cable is pulled", Dead, true, 0, true, cut, heal},
		{"crash", "the power fails", Dead, false, 0, true, crash, start},
		{"leader-crash", "the leader's power fails", Dead, true, 0, true, crash, start},
		{"freeze", "the kernel hangs", Dead, false, 0, true, (*lab.Lab).Freeze, (*lab.Lab).Thaw},
		{"poweroff", "`poweroff`", Announced, false, 0, true, poweroff, start},
		{"leader-poweroff", "`poweroff` of the leader", Announced, true, 0, true, poweroff, start},
		{"reboot", "`reboot`", Announced, false, time.Second, true, poweroff, start},
		{"down", "`rookery down --pods`", Announced, false, 0, true, downWithPods, start},
		{"blackout", "the site's power comes back, without this machine", Unmet, false, 0, true, blackout, start},
		{"blink", "the cable is out for a moment", Dead, false, 3 * time.Second, false, cut, heal},
		{"restart", "the daemon is restarted or upgraded", Dead, false, time.Second, false, (*lab.Lab).Terminate, start},
		{"late", "the site's power comes back, this machine's a little later", Unmet, false, 5 * time.Second, false, blackout, start},
	}
}

// Row is the way's line in docs/design/failure.md.
func (w Way) Row() string {
	back, pods := "no", "stay"
	if w.Back > 0 {
		back = fmt.Sprintf("after %.0f s", w.Back.Seconds())
	}
	if w.Moves {
		pods = "move once"
	}
	if w.waits() {
		pods += "; volumes [wait first](blackout.md)"
	}
	return fmt.Sprintf("| `%s` | %s | %s | %s | %s |", w.Name, w.What, w.Sign, back, pods)
}

// waits tells whether the volume waits for the machine, so that the walk has to promote it.
func (w Way) waits() bool { return w.Sign == Unmet && w.Moves }

func start(l *lab.Lab, ctx context.Context, host string) error { return l.Start(ctx, host) }

func downWithPods(l *lab.Lab, ctx context.Context, host string) error {
	_, err := l.Run(ctx, host, "rookery", "down", "--pods")
	return err
}

// blackout takes the power from all peers, and gives it back to all but the victim.
func blackout(l *lab.Lab, ctx context.Context, victim string) (err error) {
	for _, h := range l.Peers() {
		err = errors.Join(err, l.Freeze(ctx, h.Name)) // so that none sees another one die
	}
	for _, h := range l.Peers() {
		err = errors.Join(err, l.Crash(ctx, h.Name))
	}
	for _, h := range l.Peers() {
		if h.Name != victim {
			err = errors.Join(err, l.Start(ctx, h.Name))
		}
	}
	return err
}
