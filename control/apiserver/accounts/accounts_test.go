package accounts

import (
	"errors"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/internal/throttle"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const right = "caf\u00e9 au lait, please"

func withUsers(t *testing.T, names ...string) *Users {
	u := New(raftstore.NewMemory(), nil)
	for _, name := range names {
		if err := u.Add(t.Context(), name, right); err != nil {
			t.Fatal(err)
		}
	}
	return u
}

func code(err error) int32 {
	var status *apierrors.StatusError
	if errors.As(err, &status) {
		return status.Status().Code
	} else if err != nil {
		return 500
	}
	return 200
}

func try(t *testing.T, u *Users, a Attempt, want int32) Admission {
	t.Helper()
	got, err := u.SignIn(t.Context(), a)
	if code(err) != want {
		t.Fatalf("%+v: %v, want status %d", a, err, want)
	}
	return got
}

func TestNamesAndPasswords(t *testing.T) {
	u := withUsers(t, "ann")
	for _, c := range []struct {
		name, password string
		want           int32
	}{
		{"ann", right, 409}, {"", right, 400}, {"Bob", right, 400}, {"system:bob", right, 400}, {"a/b", right, 400},
		{"bob", "", 400}, {"bob", "ääääääääääa", 400}, {"bob", strings.Repeat("x", 257), 400}, {"bob@example.org", right, 200},
	} {
		if err := u.Add(t.Context(), c.name, c.password); code(err) != c.want {
			t.Errorf("add %q with %q: %v, want status %d", c.name, c.password, err, c.want)
		}
	}
	try(t, u, Attempt{Name: "Ann ", Password: "cafe\u0301 au lait, please"}, 200)
	try(t, u, Attempt{Name: "ann", NewPassword: right}, 401)
	try(t, u, Attempt{Name: "nobody"}, 401)
}

func TestSessionsEndWithTheirPassword(t *testing.T) {
	u := withUsers(t, "ann")
	first := try(t, u, Attempt{Name: "ann", Password: right}, 200)
	second := try(t, u, Attempt{Name: "ann", Password: right, NewPassword: right}, 200)
	if _, marked := u.Marked(first.Mark); marked || !u.Outdated(first.User, first.Session) || u.Outdated(second.User, second.Session) {
		t.Error("a new password must end the earlier sessions and marks, and no others")
	}
	if err := u.Remove(t.Context(), "ann"); err != nil || !u.Outdated(second.User, second.Session) {
		t.Errorf("a removed user keeps a session (%v)", err)
	}
	if err := u.Add(t.Context(), "ann", right); err != nil || !u.Outdated(second.User, second.Session) {
		t.Errorf("a new user of that name brings the session back (%v)", err)
	}
}

func TestGuessingDoesNotLockTheOwnerOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, shared := withUsers(t, "ann", "bob"), netip.MustParseAddr("2001:db8::1")
		ann := try(t, u, Attempt{Name: "ann", Password: right}, 200)
		bob := try(t, u, Attempt{Name: "bob", Password: right}, 200)
		time.Sleep(time.Minute)
		for range throttle.Burst {
			try(t, u, Attempt{Name: "ann", From: shared}, 401)
		}
		began := time.Now()
		for mark, want := range map[string]int32{"": 429, "ann:": 429, bob.Mark: 429, ann.Mark: 200} {
			try(t, u, Attempt{Name: "ann", Password: right, From: shared.Next(), Mark: mark}, want)
		}
		try(t, u, Attempt{Name: "ann", Password: right, From: netip.MustParseAddr("192.0.2.1")}, 200)
		if waited := time.Since(began); waited != time.Second {
			t.Errorf("waited %s; only the new address has to, for its turn", waited)
		}
		time.Sleep(throttle.Refill)
		try(t, u, Attempt{Name: "ann", Password: right, From: shared}, 200)

		var checked atomic.Int32
		var guesses sync.WaitGroup
		for range 3 * throttle.Burst {
			guesses.Go(func() {
				if _, err := u.SignIn(t.Context(), Attempt{Name: "ann", Mark: ann.Mark}); code(err) == 401 {
					checked.Add(1)
				}
			})
		}
		if guesses.Wait(); checked.Load() != throttle.Burst {
			t.Errorf("%d guesses that came at once with a mark were checked", checked.Load())
		}
	})
}

func TestAChallengeExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newChallenges()
		challenge := c.issue()
		if !c.open(challenge) || c.open("") || c.open(challenge+"\n") {
			t.Error("only the challenge itself is open")
		}
		if time.Sleep(challengeLasts); c.open(challenge) {
			t.Error("it stays open")
		}
	})
}
