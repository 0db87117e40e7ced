package machine

import (
	"context"
	"time"

	"github.com/rundigitalplatform/rookery/node/fence"
)

func (f *freezer) guard(ctx context.Context) {
	for ctx.Err() == nil {
		_ = fence.Watch(ctx, guardOf{f}, f.log) // it fails only if this freezer does
		f.mu.Lock()
		if f.order == nil && ctx.Err() == nil {
			f.killGuard()
		}
		f.mu.Unlock()
	}
}

// killGuard is called with mu.
func (f *freezer) killGuard() {
	if f.endGuard != nil {
		f.endGuard()
		f.endGuard = nil
		f.gate.open()
	}
}

// KillGuard ends the guard, if one runs. The daemon's next order starts another.
func (m *Machine) KillGuard() {
	f := m.kernel.Load().freezer
	f.mu.Lock()
	defer f.mu.Unlock()
	f.killGuard()
}

// Unguarded tells whether the guard is stalled, or lacks although there is an order.
func (m *Machine) Unguarded() bool {
	f := m.kernel.Load().freezer
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.gate.isShut() || f.order != nil && f.endGuard == nil
}

// SetGuardStalled has the guard stand still before its next step, or go on.
func (m *Machine) SetGuardStalled(stalled bool) {
	if f := m.kernel.Load().freezer; stalled {
		f.gate.shut()
	} else {
		f.gate.open()
	}
}

// guardOf is the freezer as its guard uses it.
type guardOf struct{ *freezer }

func (g guardOf) Uptime() time.Duration        { g.gate.pass(); return g.freezer.Uptime() }
func (g guardOf) Pause(dir string) error       { g.gate.pass(); return g.freezer.Pause(dir) }
func (g guardOf) Kill(dir string) (int, error) { g.gate.pass(); return g.freezer.Kill(dir) }
