package accounts

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"net/netip"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/rundigitalplatform/rookery/internal/throttle"
	"github.com/rundigitalplatform/rookery/raftstore"
)

// strangersPerSecond bounds the attempts of all browsers without a mark, however many addresses they have.
const strangersPerSecond = 1

// Attempt is a try to sign in.
type Attempt struct {
	Name     string `json:"name"`
	Password string `json:"password"`
	// NewPassword replaces the password, unless it is empty.
	NewPassword string `json:"newPassword"`
	// Passkey is shown in place of the password.
	Passkey *Proof `json:"passkey"`
	// From is the sender's address, and Mark that of its last [Admission], if any.
	From netip.Addr `json:"-"`
	Mark string     `json:"-"`
}

// Admission is what a right password gets.
type Admission struct {
	User    string // with [Prefix]
	Session string // the ID of the new session
	// Mark is for the browser to keep. It opens nothing, but exempts from the limits that others have used up.
	Mark string
}

// SignIn checks a password or a passkey. An unknown name takes as long as a wrong password, and has the same error.
func (u *Users) SignIn(ctx context.Context, a Attempt) (Admission, error) {
	a.Name = strings.TrimPrefix(strings.ToLower(strings.TrimSpace(a.Name)), Prefix)
	rec, err := u.get(a.Name)
	if apierrors.IsNotFound(err) {
		rec.Password = newDigest()
	} else if err != nil {
		return Admission{}, err
	}
	verify := func() error { return rec.Password.verify(a.Password) }
	if a.Passkey != nil {
		verify = func() error { return u.verifyPasskey(ctx, a.Name, rec, *a.Passkey) }
	}
	if err := u.check(ctx, a, verify); err != nil {
		return Admission{}, err
	}
	if a.NewPassword != "" {
		if err := u.put(ctx, a.Name, &rec, a.NewPassword); err != nil {
			return Admission{}, err
		}
	}
	return Admission{
		User: Prefix + a.Name, Session: rec.sessionPrefix() + rand.Text(), Mark: a.Name + ":" + rec.Password.tag("mark"),
	}, nil
}

// check runs verify within the limits.
// A failure counts against the sender's address, or against the user's own browsers if it is one of those.
func (u *Users) check(ctx context.Context, a Attempt, verify func() error) error {
	sender := throttle.Sender(a.From).String()
	if name, ok := u.Marked(a.Mark); ok && name == a.Name {
		sender = Prefix + name
	} else if !u.failures.Allow(sender, time.Now()) || u.strangers.Wait(ctx) != nil {
		return tooMany()
	}
	if err := u.hashing.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("wait to check the password: %w", err)
	}
	defer u.hashing.Release(1)
	if !u.failures.Allow(sender, time.Now()) { // only now are the guesses counted that were sent together with this one
		return tooMany()
	}
	err := verify()
	if err != nil {
		u.failures.Failed(sender, time.Now())
	}
	return err
}

func tooMany() error {
	seconds := int(throttle.Refill.Seconds())
	return apierrors.NewTooManyRequests(fmt.Sprintf(
		"Too many wrong passwords. Try again in %d seconds, or open a link of `rookery console`.", seconds), seconds)
}

// Marked tells whose present password a browser with this mark has shown before.
func (u *Users) Marked(mark string) (name string, ok bool) {
	name, tag, _ := strings.Cut(mark, ":")
	rec, err := u.get(name)
	return name, err == nil && subtle.ConstantTimeCompare([]byte(tag), []byte(rec.Password.tag("mark"))) == 1
}

// byPassword begins the ID of every session of an [Admission].
const byPassword = "password-"

func (r record) sessionPrefix() string { return byPassword + r.Password.tag("session") + "-" }

// ByPassword tells whether the session with that ID began with a password, or a passkey in its place.
func ByPassword(session string) bool { return strings.HasPrefix(session, byPassword) }

// Outdated tells whether a session began with a password that was changed since, or whose user is gone or unreadable.
// It does not block.
func (u *Users) Outdated(user, session string) bool {
	if !ByPassword(session) {
		return false
	}
	rec, err := u.get(strings.TrimPrefix(user, Prefix))
	return err != nil || !strings.HasPrefix(session, rec.sessionPrefix())
}

// AwaitOutdated blocks until a session is [Users.Outdated] or ctx ends. It fails when the store is closed.
func (u *Users) AwaitOutdated(ctx context.Context, user, session string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return raftstore.OnChange(ctx, u.store, []string{keyPrefix}, func(ctx context.Context, changed <-chan struct{}) error {
		defer cancel()
		for ctx.Err() == nil && !u.Outdated(user, session) {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		return nil
	})
}
