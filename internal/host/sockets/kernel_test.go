package sockets

import (
	"errors"
	"testing"

	"github.com/vishvananda/netlink"
)

// The kernel says so when a list changed while it was read, and gives what it has.
func TestListThatChangesMeanwhile(t *testing.T) {
	for interrupted, want := range map[int]int{0: 1, 3: 4, 1000: 10} {
		n := 0
		got, err := dump(func() ([]int, error) {
			if n++; n <= interrupted {
				return []int{n}, netlink.ErrDumpInterrupted
			}
			return []int{n}, nil
		})
		if err != nil || len(got) != 1 || got[0] != want {
			t.Errorf("interrupted %d times: %v, %v, want that of list %d", interrupted, got, err, want)
		}
	}
	broken := errors.New("broken")
	if _, err := dump(func() ([]int, error) { return nil, broken }); !errors.Is(err, broken) {
		t.Errorf("got %v", err)
	}
}
