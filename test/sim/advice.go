package sim

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/rundigitalplatform/rookery/api/adminwire"
)

// helps is how long advice may take to end its problem.
const helps = 3 * time.Minute

// commands are those in a problem's advice that the simulation can type.
var commands = map[*regexp.Regexp]func(p *Peer, args []string) error{
	regexp.MustCompile("`rookery volumes discard (\\w+)`"):                 func(p *Peer, a []string) error { return p.Discard(a[0]) },
	regexp.MustCompile("`rookery volumes promote default/([\\w-]+)"):       func(p *Peer, a []string) error { return p.Promote(a[0]) },
	regexp.MustCompile("`rookery uncordon (h\\d)`"):                        func(p *Peer, a []string) error { return p.Uncordon(a[0]) },
	regexp.MustCompile("`rookery operations wait (\\w+)`"):                 func(p *Peer, a []string) error { return p.EndOperation(a[0], "wait") },
	regexp.MustCompile("`rookery operations cancel (\\w+)`"):               func(p *Peer, a []string) error { return p.EndOperation(a[0], "cancel") },
	regexp.MustCompile("`rookery -n default delete checkpoint ([\\w-]+)`"): func(p *Peer, a []string) error { return p.DeleteCheckpoint(a[0]) },
	regexp.MustCompile("`rookery rebalance`"):                              func(p *Peer, _ []string) error { return p.Rebalance() },
}

// commandOf returns what a problem advises to type on a peer; nil: nothing that the simulation can.
func commandOf(problem adminwire.Problem, p *Peer) (command func() error) {
	first := len(problem.Do)
	for pattern, run := range commands {
		if at := pattern.FindStringIndex(problem.Do); at != nil && at[0] < first {
			first, command = at[0], func() error { return run(p, pattern.FindStringSubmatch(problem.Do)[1:]) }
		}
	}
	return command
}

// FollowAdvice types the command that the peer's `status` advises for its first problem with one, and fails unless that
// problem ends. It tells whether there was such advice.
func (p *Peer) FollowAdvice() bool {
	s := p.site
	status, err := p.Status()
	i := slices.IndexFunc(status.Problems, func(problem adminwire.Problem) bool { return commandOf(problem, p) != nil })
	if err != nil || i < 0 {
		return false
	}
	problem := status.Problems[i]
	s.Tell("%s advises, because %s", p.Name, problem.What)
	if strings.Contains(problem.Do, "volumes discard") && s.records.lossless() {
		s.Fatalf("that is no problem: the claims have always been synchronous, and the user has accepted no loss")
	}
	refused := commandOf(problem, p)()
	s.Await(helps, "the advice to help", func() error {
		now, err := p.Status()
		same := slices.IndexFunc(now.Problems, func(other adminwire.Problem) bool { return other.ID == problem.ID })
		if err == nil && same >= 0 && commandOf(now.Problems[same], p) != nil {
			err = lateError(func() string {
				return fmt.Sprintf("the command has returned %v, and the advice stands:\n%s\n%s", refused, list(now.Problems[same:same+1]),
					s.describe())
			})
		}
		return err
	})
	return true
}
