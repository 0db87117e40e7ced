package machines

import "io"

// Meter shows the progress of work that moves total bytes; 0: nobody knows how many. The bytes are written to count as
// they move, and done is called once, when the work has ended in any way.
type Meter func(label string, total int64) (count io.Writer, done func())

// Start calls m. A nil Meter shows nothing.
func (m Meter) Start(label string, total int64) (count io.Writer, done func()) {
	if m == nil {
		return io.Discard, func() {}
	}
	return m(label, total)
}
