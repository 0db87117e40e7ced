package cli

import (
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/go-units"
)

const (
	redrawEvery = 250 * time.Millisecond // on a terminal
	lineEvery   = 5 * time.Second        // in a log
	rateWindow  = 10 * time.Second       // long enough to be steady, short enough to show a stall
)

// Progress shows how many bytes some work has moved, how fast, and how long the rest will take:
//
//	app.tar: 120MiB of 1.5GiB (7%), 11.2MiB/s, 2m6s left
//
// On a terminal it redraws one line; elsewhere it writes a line every 5 s. Work that ends before the first line is
// due prints nothing. Its methods may be called concurrently, and a nil *Progress shows nothing.
type Progress struct {
	out         io.Writer
	label       string
	redraw      bool
	done, total atomic.Int64
	stop        func()
}

type sample struct {
	at   time.Time
	done int64
}

// NewProgress starts a meter on out, which is a command's ErrOrStderr. A total of 0 or less is unknown.
// Call [Progress.Done] when the work ends, however it ends, and before anything else is printed.
func NewProgress(out io.Writer, label string, total int64) *Progress {
	p := &Progress{out: out, label: label, redraw: columns(out) > 0}
	p.total.Store(total)
	stop, stopped := make(chan struct{}), make(chan struct{})
	p.stop = sync.OnceFunc(func() { close(stop); <-stopped })
	go func() { defer close(stopped); p.run(stop) }()
	return p
}

// Add counts n more bytes.
func (p *Progress) Add(n int64) {
	if p != nil {
		p.done.Add(n)
	}
}

// Set replaces both counts, for work that is done elsewhere and asked about.
func (p *Progress) Set(done, total int64) {
	if p != nil {
		p.done.Store(done)
		p.total.Store(total)
	}
}

// Write counts the bytes and discards them, as for [io.TeeReader].
func (p *Progress) Write(b []byte) (int, error) {
	p.Add(int64(len(b)))
	return len(b), nil
}

// Reader returns r, counting what is read from it.
func (p *Progress) Reader(r io.Reader) io.Reader { return io.TeeReader(r, p) }

// Done ends the meter, with a line of bytes, time and mean rate if it has shown any. Further calls do nothing.
func (p *Progress) Done() {
	if p != nil {
		p.stop()
	}
}

func (p *Progress) run(stop <-chan struct{}) {
	every := lineEvery
	if p.redraw {
		every = redrawEvery
	}
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	start := time.Now()
	window := []sample{{at: start}}
	for {
		select {
		case <-ticker.C:
			now := sample{time.Now(), p.done.Load()}
			for len(window) > 1 && now.at.Sub(window[0].at) > rateWindow {
				window = window[1:]
			}
			p.show(progressLine(window[0], now, p.total.Load()), false)
			window = append(window, now)
		case <-stop:
			if len(window) > 1 {
				done, took := float64(p.done.Load()), time.Since(start)
				p.show(fmt.Sprintf("%s in %s, %s/s", units.BytesSize(done),
					FormatDuration(took.Round(100*time.Millisecond)), units.BytesSize(done/took.Seconds())), true)
			}
			return
		}
	}
}

func (p *Progress) show(text string, last bool) {
	line := p.label + ": " + text
	if !p.redraw {
		fmt.Fprintln(p.out, line)
		return
	}
	// A line that wraps cannot be redrawn. The figures matter more than the label's beginning.
	if runes, width := []rune(line), columns(p.out)-1; width > 0 && len(runes) > width {
		line = string(runes[len(runes)-width:])
	}
	if last {
		line += "\n"
	}
	fmt.Fprint(p.out, "\r\x1b[K", line)
}

func progressLine(before, now sample, total int64) string {
	rate := max(0, float64(now.done-before.done)/now.at.Sub(before.at).Seconds())
	done, speed := units.BytesSize(float64(now.done)), units.BytesSize(rate)+"/s"
	if total <= 0 || now.done > total {
		return done + ", " + speed
	}
	line := fmt.Sprintf("%s of %s (%d%%), %s", done, units.BytesSize(float64(total)), now.done*100/total, speed)
	if left := float64(total-now.done) / rate; left > 0 && left < (365*day).Seconds() {
		line += ", " + FormatDuration(time.Duration(math.Ceil(left))*time.Second) + " left"
	}
	return line
}
