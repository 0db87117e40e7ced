package runtime

import "github.com/rundigitalplatform/rookery/internal/thread"

// WithNetwork calls do with a PID whose /proc/PID/ns/net is the running sandbox's network namespace. The PID may be
// that of a thread which ends when do returns.
func (s *Sandbox) WithNetwork(do func(pid int) error) error {
	if s.NetNS == "" {
		return do(s.PID)
	}
	return thread.Lend(s.NetNS, do)
}
