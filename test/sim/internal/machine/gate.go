package machine

import "sync/atomic"

// gate is where the goroutines of a stalled process stand still. Its zero value is open.
type gate struct{ opened atomic.Pointer[chan struct{}] }

func (g *gate) shut()        { g.opened.CompareAndSwap(nil, new(make(chan struct{}))) }
func (g *gate) isShut() bool { return g.opened.Load() != nil }

func (g *gate) open() {
	if opened := g.opened.Swap(nil); opened != nil {
		close(*opened)
	}
}

// pass returns when the gate is open.
func (g *gate) pass() {
	if opened := g.opened.Load(); opened != nil {
		<-*opened
	}
}
