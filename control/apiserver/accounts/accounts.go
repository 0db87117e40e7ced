// Package accounts keeps the local users and checks their passwords. Package apiserver gives them sessions, and
// peer/routes/users manages them and their roles. See docs/design/sign-in.md.
//
// Errors for a caller's mistakes have a Kubernetes status.
package accounts

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/rundigitalplatform/rookery/api/adminwire"
	"github.com/rundigitalplatform/rookery/internal/throttle"
	"github.com/rundigitalplatform/rookery/raftstore"
)

const (
	// Prefix begins a local user's name for RBAC, so that none gets the roles of a certificate with the same name.
	Prefix = "local:"
	// keyPrefix is followed by a user's name. No route of the Kubernetes API reads these keys, so no role does.
	keyPrefix = "/rookery/users/"
)

// NameOf is the user that a key of the store holds; false: it holds something else.
func NameOf(key string) (string, bool) { return strings.CutPrefix(key, keyPrefix) }

// record is a user in the store.
type record struct {
	Created  time.Time       `json:"created"`
	Password digest          `json:"password"`
	Passkeys []storedPasskey `json:"passkeys,omitempty"`

	revision int64
}

// Users are those in a store. The methods may be called concurrently. Those that change nothing read this peer's own
// state, and need no quorum.
type Users struct {
	store     raftstore.Store
	hashing   *semaphore.Weighted // held for each hash and each run of program, which bounds the memory
	strangers *rate.Limiter
	failures  throttle.Limit

	program    func() (path string, err error)
	challenges *challenges
}

// New returns the users in store. program finds cmd/passkey; nil: passkeys are refused.
func New(store raftstore.Store, program func() (path string, err error)) *Users {
	return &Users{
		store: store, hashing: semaphore.NewWeighted(1), strangers: rate.NewLimiter(strangersPerSecond, throttle.Burst),
		program: program, challenges: newChallenges(),
	}
}

func refusal(code int32, format string, args ...any) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: code, Message: fmt.Sprintf(format, args...),
	}}
}

func decode(kv *raftstore.KV) (record, error) {
	rec := record{revision: kv.ModRevision}
	if err := json.Unmarshal(kv.Value, &rec); err != nil {
		return record{}, fmt.Errorf("read %s: %w", kv.Key, err)
	}
	return rec, nil
}

func (u *Users) get(name string) (record, error) {
	kv, _ := u.store.Get(keyPrefix + name)
	if kv == nil {
		return record{}, refusal(http.StatusNotFound, "there is no user %q: `rookery users` lists them", name)
	}
	return decode(kv)
}

// Exists is nil if there is such a user.
func (u *Users) Exists(name string) error {
	_, err := u.get(name)
	return err
}

// List returns all, sorted by name and without their roles.
func (u *Users) List() ([]adminwire.User, error) {
	list, err := u.store.List(keyPrefix, "", 0, 0)
	if err != nil {
		return nil, fmt.Errorf("list users: %w", err)
	}
	all := []adminwire.User{}
	for _, kv := range list.KVs {
		rec, err := decode(kv)
		if err != nil {
			return nil, err
		}
		all = append(all, adminwire.User{
			Name: strings.TrimPrefix(kv.Key, keyPrefix), Created: rec.Created, Roles: []adminwire.Role{},
		})
	}
	return all, nil
}

// CheckName is nil if a user may be called so.
func CheckName(name string) error {
	if !regexp.MustCompile(`^[a-z0-9][a-z0-9._@-]{0,62}$`).MatchString(name) {
		return refusal(http.StatusBadRequest, "%.70q cannot be a user's name: use at most 63 lower-case letters, digits "+
			"and the signs . _ @ -, with a letter or a digit first", name)
	}
	return nil
}

// Add makes a user.
func (u *Users) Add(ctx context.Context, name, password string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	return u.put(ctx, name, &record{Created: time.Now().UTC().Truncate(time.Second)}, password)
}

// SetPassword also ends all sessions of the user, and removes the passkeys.
func (u *Users) SetPassword(ctx context.Context, name, password string) error {
	rec, err := u.get(name)
	if err != nil {
		return err
	}
	return u.put(ctx, name, &rec, password)
}

// put gives a record a password and stores it. The passkeys go: whoever knew the old password could add one.
func (u *Users) put(ctx context.Context, name string, rec *record, password string) (err error) {
	if rec.Password, err = u.digestOf(ctx, password); err != nil {
		return err
	}
	rec.Passkeys = nil
	return u.write(ctx, name, *rec)
}

// write stores a record, unless the user has changed since it was read.
func (u *Users) write(ctx context.Context, name string, rec record) error {
	value, err := json.Marshal(rec)
	if err != nil {
		return fmt.Errorf("encode user: %w", err)
	}
	res, err := u.store.Txn(ctx, raftstore.Txn{{Key: keyPrefix + name, If: rec.revision, Kind: raftstore.Put, Value: value}})
	switch {
	case err != nil:
		return refusal(http.StatusServiceUnavailable, "store user %s: %v", name, err)
	case res.Applied:
		return nil
	case rec.revision == 0:
		return refusal(http.StatusConflict, "the user %s exists already: choose another name, or set its password", name)
	}
	return refusal(http.StatusConflict, "the user %s was changed meanwhile: try again", name)
}

// Remove deletes a user, which ends its sessions.
func (u *Users) Remove(ctx context.Context, name string) error {
	if _, err := u.store.Txn(ctx, raftstore.Txn{{Key: keyPrefix + name, If: raftstore.Any, Kind: raftstore.Delete}}); err != nil {
		return fmt.Errorf("remove user %s: %w", name, err)
	}
	return nil
}
